//! Connects to a seed cluster, which is the embedded seed of an instance or any other, and to its child clusters.

use std::{env, net::IpAddr, path::PathBuf, time::Duration};

use base64::{Engine as _, engine::general_purpose::STANDARD};
use hyper_util::client::proxy::matcher::Matcher;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client, Config, ResourceExt as _,
    api::{ApiResource, DeleteParams, DynamicObject, ListParams, PostParams, Preconditions},
    config::{Cluster, KubeConfigOptions, Kubeconfig, NamedContext},
};
use seedbed_crds::{DevCluster, NodePool};
use seedbed_planner::ipam;
use seedbed_seed::{
    DEFAULT_NAME, Instance, SYSTEM_NAMESPACE,
    kubeconfig::{self, ClusterAccess},
};
use serde_json::{Value, json};

use crate::{
    args::Target,
    error::Error,
    objects::{Key, Object, described, to_yaml},
    reconnect::{reconnecting, with_timeout},
    user_kubeconfig::SearchPath,
};

/// A halted cluster does not refuse connections: nothing answers at its address.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

impl Target {
    /// Returns the instance with the given name. Without a name, returns the one whose kubeconfig the user has selected, or the default.
    pub(crate) fn instance(&self) -> Result<Instance, Error> {
        let paths =
            self.kubeconfig.clone().map(Into::into).or_else(|| env::var_os("KUBECONFIG")).unwrap_or_default();
        let selected = || env::split_paths(&paths).find_map(|path| Instance::of_kubeconfig(&path));
        Ok(match &self.instance {
            Some(name) => Instance::new(name)?,
            None => selected().map_or_else(|| Instance::new(DEFAULT_NAME), Ok)?,
        })
    }

    /// Returns true if the flags name a seed cluster as kubectl's do, instead of an instance.
    pub(crate) fn names_context(&self) -> bool {
        self.context.is_some()
            || self.kubeconfig.as_deref().is_some_and(|path| Instance::of_kubeconfig(path).is_none())
    }
}

/// A client of a seed cluster.
#[derive(Clone)]
pub(crate) struct SeedCluster {
    pub(crate) client: Client,
    /// The instance, if this is an embedded seed.
    pub(crate) instance: Option<Instance>,
    /// The host and port of the API server.
    pub(crate) address: String,
    namespace: Option<String>,
    /// The value of `--kubeconfig`.
    kubeconfig: Option<PathBuf>,
}

impl SeedCluster {
    /// Connects to what the flags name. Without flags, that is the instance if it exists, and otherwise the current context.
    pub(crate) async fn select(target: &Target) -> Result<Self, Error> {
        let instance = target.instance()?;
        let seed = if !target.names_context() && (target.instance.is_some() || instance.settings()?.is_some())
        {
            Self::of_instance(&instance)?
        } else {
            Self::new(config_of_context(target).await?, None)?
        };
        Ok(Self { namespace: target.namespace.clone(), ..seed.with_kubeconfig(target.kubeconfig.clone()) })
    }

    /// Connects to the embedded seed of an instance.
    pub(crate) fn of_instance(instance: &Instance) -> Result<Self, Error> {
        instance.existing_settings()?;
        let (access, namespace) = kubeconfig::read_seed(instance)?;
        let mut config = config_of(&access)?;
        config.default_namespace = namespace.unwrap_or(config.default_namespace);
        Self::new(config, Some(instance.clone()))
    }

    fn new(config: Config, instance: Option<Instance>) -> Result<Self, Error> {
        let address = config.cluster_url.authority().map(ToString::to_string).unwrap_or_default();
        Ok(Self {
            client: reconnecting(client_of(config)?),
            instance,
            address,
            namespace: None,
            kubeconfig: None,
        })
    }

    pub(crate) fn with_kubeconfig(self, kubeconfig: Option<PathBuf>) -> Self {
        Self { kubeconfig, ..self }
    }

    /// Returns the kubeconfig files that kubectl reads with the flags of this command.
    pub(crate) fn search_path(&self) -> SearchPath {
        SearchPath::new(self.kubeconfig.as_deref())
    }

    /// Returns a client that ignores `--namespace`.
    pub(crate) fn in_all_namespaces(&self) -> Self {
        Self { namespace: None, ..self.clone() }
    }

    /// Returns a client that lists only the namespace in which it finds named objects.
    pub(crate) fn in_own_namespace(&self) -> Self {
        Self { namespace: Some(self.namespace().to_owned()), ..self.clone() }
    }

    pub(crate) fn namespace(&self) -> &str {
        self.namespace.as_deref().unwrap_or(self.client.default_namespace())
    }

    pub(crate) fn api<K: Object>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.namespace())
    }

    /// Returns the API for lists: of all namespaces, unless `--namespace` names one.
    pub(crate) fn list_api<K: Object>(&self) -> Api<K> {
        if self.namespace.is_some() { self.api() } else { Api::all(self.client.clone()) }
    }

    pub(crate) async fn list<K: Object>(&self) -> Result<Vec<K>, Error> {
        let list = self.list_api().list(&ListParams::default()).await;
        Ok(list.map_err(self.failed(format!("list {}", K::plural(&()))))?.items)
    }

    /// Returns the object of this name. If there is none, the error lists the others.
    pub(crate) async fn get<K: Object>(&self, name: &str) -> Result<K, Error> {
        let kind = K::kind(&());
        if let Some(found) =
            self.api().get_opt(name).await.map_err(self.failed(format!("read {kind} {name}")))?
        {
            return Ok(found);
        }
        // A user who may not list all namespaces still has to learn that the object is missing.
        let all = self.in_all_namespaces().list::<K>().await.unwrap_or_default();
        let hint = Key::new::<K>(self.namespace(), name).hint(&all.iter().map(Key::of).collect::<Vec<_>>());
        Err(Error::NotFound {
            object: format!("{kind} \"{name}\""),
            namespace: self.namespace().to_owned(),
            hint,
        })
    }

    /// Creates a `DevCluster` or a `NodePool` as `kubectl apply` does, so that the user's next one can remove fields.
    pub(crate) async fn create_as_applied(&self, manifest: &Value, dry_run: bool) -> Result<(), Error> {
        self.create_changed(manifest, dry_run, |_| ()).await
    }

    /// Does the same, with a change that `kubectl apply` does not regard as part of the manifest.
    pub(crate) async fn create_changed(
        &self,
        manifest: &Value,
        dry_run: bool,
        change: impl FnOnce(&mut DynamicObject),
    ) -> Result<(), Error> {
        let mut object: DynamicObject =
            serde_json::from_value(manifest.clone()).map_err(|error| Error::api("read an object", &error))?;
        object
            .annotations_mut()
            .insert("kubectl.kubernetes.io/last-applied-configuration".to_owned(), manifest.to_string());
        change(&mut object);
        let kind = if manifest["kind"] == "NodePool" {
            ApiResource::erase::<NodePool>(&())
        } else {
            ApiResource::erase::<DevCluster>(&())
        };
        let namespace = object.namespace().unwrap_or_else(|| self.namespace().to_owned());
        let name = described(&kind.kind, &namespace, &object.name_any());
        let params = PostParams { dry_run, field_manager: Some("kubectl-client-side-apply".to_owned()) };
        match Api::namespaced_with(self.client.clone(), &namespace, &kind).create(&params, &object).await {
            Err(kube::Error::Api(status)) if status.code == 409 => Err(Error::Exists { object: name }),
            Err(error @ kube::Error::Api(_)) if matches!(&error, kube::Error::Api(status) if status.code == 422) => {
                Err(Error::api(format!("create {name}"), &error))
            }
            result => result.map(drop).map_err(self.failed(format!("create {name}"))),
        }
    }

    /// Requests the deletion of exactly this object, not of a later one with its name. Returns it, unless it is gone.
    pub(crate) async fn delete<K: Object>(&self, object: &K) -> Result<Option<K>, Error> {
        let same = DeleteParams::default()
            .preconditions(Preconditions { uid: object.uid(), resource_version: None });
        match self.api::<K>().delete(&object.name_any(), &same).await {
            Ok(answer) => Ok(answer.left()),
            Err(kube::Error::Api(status)) if status.code == 404 => Ok(None),
            Err(error) => Err(self.failed(format!("delete {} {}", K::kind(&()), object.name_any()))(error)),
        }
    }

    /// Returns a function that explains an error of a request, for `map_err`.
    pub(crate) fn failed(&self, purpose: impl Into<String>) -> impl FnOnce(kube::Error) -> Error {
        let (purpose, address, is_embedded) = (purpose.into(), self.address.clone(), self.instance.is_some());
        move |error| match &error {
            // The API server describes a missing object, but not a missing kind.
            kube::Error::Api(status)
                if status.code == 404
                    && status.details.as_ref().is_none_or(|found| found.name.is_empty()) =>
            {
                Error::message(format!(
                    "the cluster at {address} is not a seed cluster, because it does not have Seedbed's CRDs: select a seed cluster with --context or --instance, or start one with `kubectl seedbed up`"
                ))
            }
            kube::Error::Service(_) if is_embedded => Error::api(
                format!("{purpose} (if the instance is stopped, run `kubectl seedbed start`)"),
                &error,
            ),
            _ => Error::api(format!("{purpose} at {address}"), &error),
        }
    }

    /// Returns the address and credentials of a child cluster, or `None` if it has none yet.
    pub(crate) async fn access(&self, cluster: &DevCluster) -> Result<Option<ClusterAccess>, Error> {
        let key = Key::of(cluster);
        let secret = format!("{}-kubeconfig", key.name);
        let Some(text) = self.secret(&key.namespace, &secret, "value").await? else { return Ok(None) };
        let mut access = ClusterAccess::parse(&key.context(), &text).ok_or_else(|| {
            Error::InvalidKubeconfigSecret { namespace: key.namespace.clone(), name: secret }
        })?;
        if self.instance.is_some() {
            use_address(&mut access, cluster);
        }
        Ok(Some(access))
    }

    /// Returns a kubeconfig with only the child cluster, or `None` if it has no credentials yet.
    pub(crate) async fn kubeconfig(&self, cluster: &DevCluster) -> Result<Option<String>, Error> {
        let Some(ClusterAccess { context: name, cluster, user }) = self.access(cluster).await? else {
            return Ok(None);
        };
        to_yaml(&json!({
            "apiVersion": "v1", "kind": "Config", "current-context": name, "clusters": [{"name": name, "cluster": cluster}],
            "users": [{"name": name, "user": user}], "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
        }))
        .map(Some)
    }

    /// Returns a client of a child cluster, or `None` if it has no credentials yet.
    pub(crate) async fn child(&self, cluster: &DevCluster) -> Result<Option<Client>, Error> {
        let Some(access) = self.access(cluster).await? else { return Ok(None) };
        let mut config = config_of(&access)?;
        if self.instance.is_none() {
            config.proxy_url = proxy_of(&config);
        }
        client_of(config).map(Some)
    }

    /// Returns the certificate of the authority for ingresses, or `None` if no cluster has add-ons yet.
    pub(crate) async fn ingress_ca(&self) -> Result<Option<String>, Error> {
        self.secret(SYSTEM_NAMESPACE, "seedbed-ingress-ca", "tls.crt").await
    }

    async fn secret(&self, namespace: &str, name: &str, key: &str) -> Result<Option<String>, Error> {
        let secret = Api::<Secret>::namespaced(self.client.clone(), namespace).get_opt(name).await;
        let secret = secret.map_err(self.failed(format!("read the Secret {namespace}/{name}")))?;
        let value = secret.and_then(|secret| secret.data?.remove(key));
        Ok(value.map(|value| String::from_utf8_lossy(&value.0).into_owned()))
    }
}

/// Replaces the name of an API server by its address. Only the cluster's own DNS server knows that name.
fn use_address(access: &mut ClusterAccess, cluster: &DevCluster) {
    let network = cluster.status.as_ref().and_then(|status| status.network.as_ref());
    let server = access.cluster["server"]
        .as_str()
        .and_then(|server| server.parse::<http::Uri>().ok())
        .unwrap_or_default();
    if let Some(cidr) = network.and_then(|network| network.node_cidr.parse().ok())
        && let (Some(name), Some(port)) =
            (server.host().filter(|host| host.parse::<IpAddr>().is_err()), server.port())
    {
        access.cluster["server"] = format!("https://{}:{port}", ipam::api_server_address(&cidr)).into();
        access.cluster["tls-server-name"] = name.into();
    }
}

async fn config_of_context(target: &Target) -> Result<Config, Error> {
    let failed = |error| {
        let error = Error::api("read the kubeconfig", &error);
        if target.names_context() {
            return error;
        }
        Error::message(format!(
            "the default instance of Seedbed does not exist: run `kubectl seedbed up` first, or select another one with --instance\n\
             To use a seed cluster that runs elsewhere, select it with --context ({error})"
        ))
    };
    let kubeconfig =
        target.kubeconfig.as_ref().map_or_else(Kubeconfig::read, Kubeconfig::read_from).map_err(failed)?;
    let proxies: Vec<String> =
        kubeconfig.clusters.iter().filter_map(|named| named.cluster.as_ref()?.proxy_url.clone()).collect();
    let options = KubeConfigOptions {
        context: target.context.clone().or_else(|| seed_of_current_context(&kubeconfig)),
        ..KubeConfigOptions::default()
    };
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(failed)?;
    // kube compares NO_PROXY with the proxy's address instead of the server's.
    if !config.proxy_url.as_ref().is_some_and(|url| proxies.iter().any(|proxy| url == proxy.as_str())) {
        config.proxy_url = config.proxy_url.take().filter(|_| proxy_of(&config).is_some());
    }
    Ok(config)
}

/// Returns a context of the seed cluster if the current one is that of its child, as it is after `cluster create`.
fn seed_of_current_context(kubeconfig: &Kubeconfig) -> Option<String> {
    let cluster_of = |named: &NamedContext| Some(named.context.as_ref()?.cluster.clone());
    let current = cluster_of(
        kubeconfig.contexts.iter().find(|named| Some(&named.name) == kubeconfig.current_context.as_ref())?,
    )?;
    let (_, seed) = current.rsplit_once("@seedbed/")?;
    let is_seed = |name: String| {
        let server = kubeconfig
            .clusters
            .iter()
            .find(|named| named.name == name)
            .and_then(|named| named.cluster.as_ref()?.server.as_ref());
        server
            .and_then(|url| url.parse::<http::Uri>().ok())
            .is_some_and(|url| url.authority().is_some_and(|found| found == seed))
    };
    let mut contexts = kubeconfig.contexts.iter().filter(|named| cluster_of(named).is_some_and(is_seed));
    // Of several users or namespaces, none is the obvious one.
    contexts.next().filter(|_| contexts.next().is_none()).map(|named| named.name.clone())
}

/// Returns the proxy of the environment, unless `NO_PROXY` has the server.
fn proxy_of(config: &Config) -> Option<http::Uri> {
    let is_loopback = matches!(config.cluster_url.host(), Some("localhost" | "127.0.0.1"));
    Matcher::from_env()
        .intercept(&config.cluster_url)
        .filter(|_| !is_loopback)
        .map(|proxy| proxy.uri().clone())
}

/// Returns the configuration of a direct connection, whatever the proxy variables say.
fn config_of(access: &ClusterAccess) -> Result<Config, Error> {
    let config = || {
        let cluster: Cluster = serde_json::from_value(access.cluster.clone()).ok()?;
        let authorities = pem::parse_many(STANDARD.decode(cluster.certificate_authority_data?).ok()?).ok()?;
        let mut config = Config::new(cluster.server?.parse().ok()?);
        config.root_cert = Some(authorities.into_iter().map(pem::Pem::into_contents).collect());
        config.tls_server_name = cluster.tls_server_name;
        config.auth_info = serde_json::from_value(access.user.clone()).ok()?;
        Some(config)
    };
    let context = &access.context;
    config().ok_or_else(|| {
        Error::message(format!("the kubeconfig of the context {context} is incomplete: it needs a server, a certificate authority and a user"))
    })
}

fn client_of(mut config: Config) -> Result<Client, Error> {
    config.connect_timeout = Some(CONNECT_TIMEOUT);
    Client::try_from(config).map(with_timeout).map_err(|error| Error::api("set up a client", &error))
}
