//! The features that cases declare. Each is a row of the table in `docs/reference/testing.md`, in this order.

use strum::{Display, VariantArray};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, VariantArray)]
pub enum Feature {
    #[strum(to_string = "Creating a cluster")]
    Creation,
    #[strum(to_string = "Deleting and retaining a cluster")]
    Deletion,
    #[strum(to_string = "Scaling and changing node pools")]
    NodePools,
    #[strum(to_string = "Several control plane nodes, and the recovery of etcd")]
    HighAvailability,
    #[strum(to_string = "Halting, killing and isolating nodes")]
    NodeFailures,
    #[strum(to_string = "Hibernation")]
    Hibernation,
    #[strum(to_string = "Conditions and messages that explain a problem")]
    Diagnosis,
    #[strum(to_string = "Calls to libvirt and jobs in guests")]
    Libvirt,
    #[strum(to_string = "The operator's memory and idle load")]
    OperatorLoad,
    #[strum(to_string = "Upgrades")]
    Upgrades,
    #[strum(to_string = "Rolling an upgrade back before its commit")]
    Rollbacks,
    #[strum(to_string = "Undoing an upgrade after its commit")]
    LateRollbacks,
    #[strum(to_string = "Settings of the control plane and the kubelets")]
    Settings,
    #[strum(to_string = "Renewing certificates")]
    Certificates,
    #[strum(to_string = "Snapshots and restores")]
    Restores,
    #[strum(to_string = "Snapshots and hibernation with memory")]
    SavedMemory,
    #[strum(to_string = "Clones")]
    Clones,
    #[strum(to_string = "Exporting and importing snapshots")]
    Exports,
    #[strum(to_string = "Final snapshots")]
    FinalSnapshots,
    #[strum(to_string = "Cluster pools, claims and `cluster run`")]
    ClusterPools,
    #[strum(to_string = "The pod network `Bridge`")]
    Bridge,
    #[strum(to_string = "The pod network `Flannel`")]
    Flannel,
    #[strum(to_string = "The pod network `Cilium`")]
    Cilium,
    #[strum(to_string = "`kube-network-policies` enforces policies, or reports that the kernel cannot")]
    NetworkPolicies,
    #[strum(to_string = "LoadBalancer Services and Ingresses")]
    Ingresses,
    #[strum(to_string = "cert-manager and `acme`")]
    Acme,
    #[strum(to_string = "Published ports, host aliases and peers")]
    HostAccess,
    #[strum(to_string = "Volumes of local-path-provisioner")]
    LocalVolumes,
    #[strum(to_string = "Volumes of `seedbed-csi`")]
    CsiVolumes,
    #[strum(to_string = "Zones")]
    Zones,
    #[strum(to_string = "Mounted directories")]
    Mounts,
    #[strum(to_string = "Extra disks")]
    ExtraDisks,
    #[strum(to_string = "NFS volumes and AppArmor profiles")]
    NfsAndAppArmor,
    #[strum(to_string = "Loading images")]
    Images,
    #[strum(to_string = "Your own manifests as add-ons")]
    OwnAddons,
    #[strum(to_string = "Config files of kind and k3d")]
    ConfigFiles,
    #[strum(to_string = "The command line of kind")]
    KindCommand,
    #[strum(to_string = "Clusters from Git with Argo CD")]
    GitOps,
    #[strum(to_string = "Prometheus")]
    Monitoring,
    #[strum(to_string = "The Helm charts and several hosts")]
    Charts,
    #[strum(to_string = "The GitHub Action, outside of GitHub")]
    GitHubAction,
    #[strum(to_string = "Using an instance through SSH")]
    Remote,
    #[strum(to_string = "Starting, supervising and removing instances")]
    Instances,
    #[strum(to_string = "Installation and downloads")]
    Installation,
    #[strum(to_string = "The quick start and the tutorial")]
    Docs,
    #[strum(to_string = "Updating from an earlier Seedbed version")]
    Updates,
}
