//! The decisions of Seedbed's controllers, as pure functions from observations to the next effect.
//!
//! Nothing here has a client, a clock, a thread or a source of randomness: `now` is an argument, and so is
//! every observation. A failed observation is [`Observed::Unknown`], which never means that the object is
//! absent.

pub mod addons;
pub mod allocation;
pub mod capacity;
pub mod cluster;
pub mod conditions;
pub mod control_plane;
pub mod decision;
pub mod effect;
pub mod etcd;
pub mod etcd_recovery;
pub mod format;
pub mod health_check;
pub mod ipam;
pub mod local_volumes;
pub mod machine;
pub mod machine_template;
pub mod names;
pub mod node_pool;
mod observed;
pub mod pod_network;
pub mod quorum;
pub mod upgrade;

pub use observed::Observed;

use effect::Effect;

/// Returns the kind and name of every effect of the operator.
pub fn all_effects() -> Vec<(&'static str, &'static str)> {
    let mut all = names(cluster::Effect::ALL);
    all.extend(names(machine::Effect::ALL));
    all.extend(names(machine::settings::Effect::ALL));
    all.extend(names(node_pool::Effect::ALL));
    all.extend(names(effect::HostEffect::ALL));
    all.extend(names(effect::ReleaseEffect::ALL));
    all.extend(names(upgrade::Effect::ALL));
    all
}

fn names<E: Effect>(effects: &[E]) -> Vec<(&'static str, &'static str)> {
    effects.iter().map(|effect| (E::KIND, effect.name())).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn effect_names_are_unique() {
        let all = all_effects();
        assert_eq!(all.iter().collect::<BTreeSet<_>>().len(), all.len());
    }
}
