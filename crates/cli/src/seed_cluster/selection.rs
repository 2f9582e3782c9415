//! Selects the seed cluster that the flags and the user's kubeconfig name.

use std::env;

use kube::{
    Config,
    config::{KubeConfigOptions, Kubeconfig, NamedContext},
};
use seedbed_instance::{DEFAULT_NAME, Instance, kubeconfig};

use super::{
    SeedCluster,
    connection::{client_of, config_of, proxy_of},
    inheritance,
};
use crate::{args::Target, error::Error, reconnect::reconnecting};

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

    /// Returns that instance, unless the flags select another seed cluster.
    pub(crate) fn selected_instance(&self) -> Result<Option<Instance>, Error> {
        Ok(Some(self.instance()?).filter(|_| !self.selects_context()))
    }

    /// Returns true if the flags name a seed cluster as kubectl's do, instead of an instance.
    pub(crate) fn names_context(&self) -> bool {
        self.context.is_some()
            || self.kubeconfig.as_deref().is_some_and(|path| Instance::of_kubeconfig(path).is_none())
    }

    /// Returns true if the flags do that, or if they name nothing and `cluster run` has passed a context on.
    pub(crate) fn selects_context(&self) -> bool {
        self.names_context() || inheritance::context(self).is_some()
    }
}

impl SeedCluster {
    /// Connects to what the flags name. Without flags, that is the instance if it exists, and otherwise the current context.
    pub(crate) async fn select(target: &Target) -> Result<Self, Error> {
        let instance = target.instance()?;
        let seed =
            if !target.selects_context() && (target.instance.is_some() || instance.settings()?.is_some()) {
                Self::of_instance(&instance)?
            } else {
                let (config, context) = config_of_context(target).await?;
                Self { context, ..Self::new(config, None)? }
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

    fn new(mut config: Config, instance: Option<Instance>) -> Result<Self, Error> {
        config.default_namespace = inheritance::namespace().unwrap_or(config.default_namespace);
        let address = config.cluster_url.authority().map(ToString::to_string).unwrap_or_default();
        Ok(Self {
            client: reconnecting(client_of(config)?),
            instance,
            address,
            namespace: None,
            kubeconfig: None,
            context: None,
        })
    }
}

/// Returns the configuration, and the name of its context.
async fn config_of_context(target: &Target) -> Result<(Config, Option<String>), Error> {
    let failed = |error| {
        let error = Error::api("read the kubeconfig", &error);
        if target.selects_context() {
            return error;
        }
        Error::message(format!(
            "the default instance of Seedbed does not exist: run `kubectl seedbed up` first, or select another one with --instance\n\
             To use a seed cluster that runs elsewhere, select it with --context ({error})"
        ))
    };
    let kubeconfig = target
        .kubeconfig
        .as_ref()
        .map_or_else(inheritance::read_kubeconfig, Kubeconfig::read_from)
        .map_err(failed)?;
    let proxies: Vec<String> =
        kubeconfig.clusters.iter().filter_map(|named| named.cluster.as_ref()?.proxy_url.clone()).collect();
    let context = (target.context.clone())
        .or_else(|| inheritance::context(target))
        .or_else(|| seed_of_current_context(&kubeconfig))
        .or_else(|| kubeconfig.current_context.clone());
    let options = KubeConfigOptions { context, ..KubeConfigOptions::default() };
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &options).await.map_err(failed)?;
    // kube compares NO_PROXY with the proxy's address instead of the server's.
    if !config.proxy_url.as_ref().is_some_and(|url| proxies.iter().any(|proxy| url == proxy.as_str())) {
        config.proxy_url = config.proxy_url.take().filter(|_| proxy_of(&config).is_some());
    }
    Ok((config, options.context))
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
