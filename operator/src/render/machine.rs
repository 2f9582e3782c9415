//! Renders the cloud-init volume and the kubeadm job of a machine.

use ipnet::Ipv4Net;
use seedbed_crds::{DevCluster, MachineRole, MachineSource, Mount, NodeFile, NodePool, NodeTaint};
use seedbed_guest_agent::GuestFile;
use seedbed_guest_jobs::cloudinit::{CloudInit, cidata};
use seedbed_guest_jobs::cni::CniError;
use seedbed_guest_jobs::config::{self, ConfigError, InitInput, JoinInput, NodeInput};
use seedbed_guest_jobs::containerd::ContainerdError;
use seedbed_guest_jobs::former_endpoints::FormerEndpoints;
use seedbed_guest_jobs::job::{self, JobFiles, Machine};
use seedbed_guest_jobs::resume::{Location, Restart, Resume, Role};
use seedbed_pki::ClusterPki;
use seedbed_pki::token::BootstrapToken;
use seedbed_planner::allocation::MachineAllocation;
use seedbed_planner::machine_template::FileContents;
use seedbed_planner::{ipam, names};

use crate::render::cluster::{ClusterConfig, pool_patches};

/// Lifetime of a join token in seconds. The operator deletes the token when the machine has joined, so that
/// only machines that never join keep it for so long. Slow hosts need this time.
pub const TOKEN_TTL_SECONDS: u32 = 1800;

/// The input for the documents of one machine.
#[derive(Debug)]
pub struct MachineConfig<'a> {
    /// Settings of the cluster.
    pub cluster: &'a ClusterConfig,
    pub object: &'a DevCluster,
    /// The `NodePool`; none for a control plane.
    pub pool: Option<&'a NodePool>,
    /// The name of the node, which is also the host name.
    pub name: &'a str,
    pub role: MachineRole,
    pub provider_id: String,
    pub source: Option<&'a MachineSource>,
    pub mounts: &'a [Mount],
    /// Addresses and UUID of the machine.
    pub allocation: &'a MachineAllocation,
    pub node_cidr: Ipv4Net,
    pub former_endpoints: FormerEndpoints,
    /// The name that the cluster's kubeconfig expects in the certificate of the API server.
    pub server_name: Option<String>,
}

/// Why the documents of a machine cannot be rendered.
#[derive(Debug, thiserror::Error)]
pub enum RenderError {
    /// kubeadm's documents are invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The pod network is invalid.
    #[error(transparent)]
    Cni(#[from] CniError),
    /// The settings of containerd are invalid.
    #[error(transparent)]
    Containerd(#[from] ContainerdError),
    /// The cloud-init documents are invalid.
    #[error(transparent)]
    CloudInit(#[from] seedbed_guest_jobs::cloudinit::RenderError),
    /// The cloud-init volume cannot be created.
    #[error(transparent)]
    Cidata(#[from] cidata::CidataError),
    /// The permissions of a file cannot be parsed.
    #[error("file {path}: invalid permissions {found:?}: must be an octal number such as 0644")]
    Permissions {
        /// The file.
        path: String,
        found: String,
    },
    /// The content of a file is missing.
    #[error("file {path}: key {key} of Secret {secret} does not exist")]
    Content {
        /// The file.
        path: String,
        secret: String,
        key: String,
    },
}

impl MachineConfig<'_> {
    /// Renders the cloud-init volume. It contains no secrets.
    pub fn cidata(&self) -> Result<Vec<u8>, RenderError> {
        let cloud_init = CloudInit {
            instance_id: self.allocation.uid.clone(),
            hostname: self.name.to_owned(),
            fqdn: format!("{}.{}", self.name, self.cluster.dns_zone()),
            ssh_authorized_keys: self
                .object
                .spec
                .ssh
                .iter()
                .flat_map(|s| s.authorized_keys.clone())
                .collect(),
            keeps_host_keys: self.source.is_some_and(|source| source.node_cidr == self.node_cidr.to_string()),
            // A new disk gets its mounts after cloud-init. That of a snapshot mounts them at boot.
            is_home_mounted: self.source.is_some() && self.mounts.iter().any(Mount::covers_ssh_keys),
        };
        Ok(cidata::image(&cloud_init.files()?)?)
    }

    /// Returns the input of the job that makes the disks of a snapshot a node of the cluster.
    pub fn resume(&self, source: &MachineSource) -> Resume {
        let api_server = ipam::api_server_address(&self.node_cidr);
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        let metadata = &self.object.metadata;
        Resume {
            role: match self.role {
                MachineRole::Worker => Role::Worker,
                MachineRole::ControlPlane if source.address_index == source.etcd_address_index => Role::First,
                MachineRole::ControlPlane => Role::ControlPlane,
            },
            restart: match source.memory.as_ref().map(|memory| memory.etcd_revision) {
                None => Restart::All,
                Some(None) => Restart::ControlPlane,
                Some(Some(revision)) => Restart::None { revision },
            },
            machine: self.allocation.uid.clone(),
            operation: source.restore_uid.clone().unwrap_or_else(|| text(&metadata.uid)),
            node: self.name.to_owned(),
            address: self.allocation.ip,
            api_server,
            etcd_address: ipam::address(&self.node_cidr, source.etcd_address_index).unwrap_or(api_server),
            control_planes: source.control_plane_count,
            mounts: self.mounts.to_vec(),
            former_endpoints: self.former_endpoints.clone(),
            server_name: self.server_name.clone(),
            old: Location {
                node_cidr: source.node_cidr.clone(),
                endpoint: source.endpoint.clone(),
                ingress_domain: source.ingress_domain.clone(),
            },
            new: Location {
                node_cidr: self.node_cidr.to_string(),
                endpoint: self.cluster.shared_endpoint(api_server).host,
                ingress_domain: names::ingress_domain(&text(&metadata.namespace), &text(&metadata.name)),
            },
        }
    }

    /// Renders the job that initializes the cluster on this machine.
    pub fn init(
        &self,
        pki: &ClusterPki,
        token: BootstrapToken,
        contents: &FileContents,
    ) -> Result<JobFiles, RenderError> {
        let api_server = ipam::api_server_address(&self.node_cidr);
        let taints = self.object.spec.control_plane.node_taints.as_deref();
        let rendered = config::render_init(&InitInput {
            cluster: self.cluster.input(api_server),
            node: self.node(taints),
            bootstrap_token: token,
            token_ttl_seconds: TOKEN_TTL_SECONDS,
            timing: self.cluster.timing,
            patches: self.cluster.patches(),
        })?;
        Ok(job::init(rendered, pki, &self.cluster.objects(), &self.control_plane(pki, contents)?)?)
    }

    pub fn join_control_plane(
        &self,
        pki: &ClusterPki,
        token: BootstrapToken,
        contents: &FileContents,
    ) -> Result<JobFiles, RenderError> {
        let taints = self.object.spec.control_plane.node_taints.as_deref();
        let input = JoinInput { is_control_plane: true, ..self.join_input(taints, &pki.ca.cert_pem, token) };
        Ok(job::join_control_plane(config::render_join(&input)?, pki, &self.control_plane(pki, contents)?)?)
    }

    /// Renders the job that joins this machine to the cluster as a worker.
    pub fn join(
        &self,
        ca_pem: &str,
        token: BootstrapToken,
        contents: &FileContents,
    ) -> Result<JobFiles, RenderError> {
        let taints: &[NodeTaint] = self.pool.map_or(&[], |p| &p.spec.node_taints);
        let rendered = config::render_join(&self.join_input(Some(taints), ca_pem, token))?;
        Ok(job::join(rendered, &self.machine(contents)?)?)
    }

    fn join_input(&self, taints: Option<&[NodeTaint]>, ca_pem: &str, token: BootstrapToken) -> JoinInput {
        JoinInput {
            node: self.node(taints),
            is_control_plane: false,
            endpoint: self.cluster.shared_endpoint(ipam::api_server_address(&self.node_cidr)),
            ca_pem: ca_pem.to_owned(),
            bootstrap_token: token,
            timing: self.cluster.timing,
            patches: self.cluster.patches(),
            pool_patches: self.pool.map(pool_patches).unwrap_or_default(),
        }
    }

    fn files(&self) -> impl Iterator<Item = &NodeFile> {
        let spec = &self.object.spec;
        // The role decides, because a worker whose pool was just deleted has no pool either.
        let of_control_plane =
            spec.control_plane.files.iter().filter(|_| self.role == MachineRole::ControlPlane);
        spec.files.iter().chain(of_control_plane).chain(self.pool.into_iter().flat_map(|p| &p.spec.files))
    }

    fn node(&self, taints: Option<&[NodeTaint]>) -> NodeInput {
        NodeInput {
            name: self.name.to_owned(),
            address: self.allocation.ip.into(),
            provider_id: self.provider_id.clone(),
            taints: taints.map(<[NodeTaint]>::to_vec),
            shares_kernel: self.cluster.shares_kernel,
        }
    }

    fn control_plane(&self, pki: &ClusterPki, contents: &FileContents) -> Result<Machine, RenderError> {
        let virtual_ip = Some(ipam::api_server_address(&self.node_cidr));
        let mut machine = Machine { virtual_ip, ..self.machine(contents)? };
        machine.files.extend(seedbed_guest_jobs::api_server::files(&self.cluster.api_server, pki));
        Ok(machine)
    }

    fn machine(&self, contents: &FileContents) -> Result<Machine, RenderError> {
        let spec = &self.object.spec;
        let commands = |of_cluster: &[String], of_pool: fn(&NodePool) -> &Vec<String>| {
            of_cluster.iter().chain(self.pool.map(of_pool).into_iter().flatten()).cloned().collect()
        };
        let network = match self.cluster.bridge(self.node_cidr)? {
            Some(bridge) => bridge.files(self.allocation.ip)?,
            None => Vec::new(),
        };
        Ok(Machine {
            hostname: self.name.to_owned(),
            address: self.allocation.ip.into(),
            virtual_ip: None,
            former_endpoints: self.former_endpoints.clone(),
            mounts: self.mounts.to_vec(),
            files: self.files().map(|f| file(f, contents)).collect::<Result<_, _>>()?,
            network,
            containerd: self.cluster.containerd(spec.containerd.as_ref(), self.node_cidr),
            timing: self.cluster.timing,
            pre_commands: commands(&spec.pre_kubeadm_commands, |p| &p.spec.pre_kubeadm_commands),
            post_commands: commands(&spec.post_kubeadm_commands, |p| &p.spec.post_kubeadm_commands),
        })
    }
}

pub fn file(file: &NodeFile, contents: &FileContents) -> Result<GuestFile, RenderError> {
    let mode = u32::from_str_radix(&file.permissions, 8)
        .map_err(|_| RenderError::Permissions { path: file.path.clone(), found: file.permissions.clone() })?;
    let content = match &file.content_from {
        None => file.content.clone().unwrap_or_default().into_bytes(),
        Some(from) => contents.get(&(from.name.clone(), from.key.clone())).cloned().ok_or_else(|| {
            RenderError::Content { path: file.path.clone(), secret: from.name.clone(), key: from.key.clone() }
        })?,
    };
    Ok(GuestFile { path: file.path.clone(), mode, content })
}
