//! The decisions of Seedbed's controllers, as pure functions from observations to the next effect.
//!
//! Nothing here has a client, a clock, a thread or a source of randomness: `now` is an argument, and so is
//! every observation. A failed observation is [`Observed::Unknown`], which never means that the object is
//! absent.

pub mod addons;
pub mod allocation;
pub mod capacity;
pub mod cluster;
pub mod cluster_claim;
pub mod cluster_pool;
pub mod conditions;
pub mod control_plane;
pub mod decision;
pub mod effect;
pub mod etcd;
pub mod etcd_recovery;
pub mod expiry;
pub mod format;
pub mod former_endpoints;
pub mod health_check;
pub mod hibernation;
pub mod ipam;
pub mod local_volumes;
pub mod machine;
pub mod machine_template;
pub mod message;
pub mod mounts;
pub mod names;
pub mod node_images;
pub mod node_names;
pub mod node_pool;
mod observed;
pub mod peers;
pub mod placement;
pub mod pod_network;
pub mod quorum;
pub mod readdress;
pub mod schedule;
pub mod settings;
pub mod snapshot;
pub mod upgrade;
pub mod volumes;
pub mod zones;

use effect::Effect;
pub use observed::{Cause, Observed};

pub fn all_effects() -> Vec<(&'static str, &'static str)> {
    [
        names::<cluster::Effect>(),
        names::<expiry::Effect>(),
        names::<hibernation::Effect>(),
        names::<volumes::Effect>(),
        names::<machine::Effect>(),
        names::<machine::settings::Effect>(),
        names::<node_pool::Effect>(),
        names::<effect::HostEffect>(),
        names::<effect::ReleaseEffect>(),
        names::<upgrade::Effect>(),
        names::<snapshot::take::Effect>(),
        names::<snapshot::restore::Effect>(),
        names::<cluster_pool::Effect>(),
        names::<cluster_claim::Effect>(),
    ]
    .concat()
}

fn names<E: Effect>() -> Vec<(&'static str, &'static str)> {
    E::VARIANTS.iter().map(|name| (E::KIND, *name)).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use seedbed_crds::Kind;

    use super::*;

    #[test]
    fn effects_of_every_kind_are_listed() {
        let listed: BTreeSet<_> = all_effects().into_iter().map(|(kind, _)| kind).collect();
        assert_eq!(listed, BTreeSet::from(Kind::ALL.map(Kind::as_str)));
    }

    #[test]
    fn effect_names_are_unique() {
        let all = all_effects();
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
    }
}
