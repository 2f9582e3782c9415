//! Finds the clusters that this command has created.

use seedbed_crds::{DevCluster, DevMachine};
use seedbed_instance::{Instance, kubeconfig::ClusterAccess};

use super::startup;
use crate::{
    commands::contexts, console::Console, error::Error, kind_name::KindName, seed_cluster::SeedCluster,
};

pub(super) struct Cluster {
    pub(super) seed: SeedCluster,
    pub(super) name: KindName,
    object: DevCluster,
}

impl Cluster {
    pub(super) async fn list(seed: &SeedCluster) -> Result<Vec<Self>, Error> {
        let objects = seed.list::<DevCluster>().await?.into_iter();
        Ok(objects
            .filter_map(|object| Some(Self { seed: seed.clone(), name: KindName::of(&object)?, object }))
            .collect())
    }

    pub(super) async fn all(instance: &Instance, console: &Console) -> Result<Vec<Self>, Error> {
        match startup::existing(instance, console)? {
            Some(seed) => Self::list(&seed).await,
            None => Ok(Vec::new()),
        }
    }

    pub(super) async fn find(instance: &Instance, name: &str, console: &Console) -> Result<Self, Error> {
        let found =
            Self::all(instance, console).await?.into_iter().find(|cluster| cluster.name.as_str() == name);
        found.ok_or_else(|| {
            Error::message(format!(
                "unknown cluster {name:?}: pass one of the names from `kind get clusters` to --name"
            ))
        })
    }

    pub(super) async fn access(&self) -> Result<ClusterAccess, Error> {
        contexts::kind::access(&self.seed, &self.name, &self.object).await
    }

    pub(super) async fn machines(&self) -> Result<Vec<DevMachine>, Error> {
        let mut machines = self.seed.list::<DevMachine>().await?;
        machines.retain(|machine| machine.spec.cluster_ref.name == self.name.object());
        machines.sort_by(|one, other| one.node_name().cmp(other.node_name()));
        Ok(machines)
    }
}
