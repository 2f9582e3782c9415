//! The Kubernetes versions between which the cases upgrade.

use std::sync::OnceLock;

use seedbed_tests::pinned_version;

/// The version of the sample and the one after it, or the version before that of the sample and the sample's.
static UPGRADE: OnceLock<(String, String)> = OnceLock::new();

/// Chooses the versions for this run. Without `to_next`, no release has to be compiled only for the upgrades.
pub fn choose(to_next: bool) {
    let pair = if to_next {
        (default(), std::env::var("NEXT").expect("NEXT is not set: run the tests with make"))
    } else {
        (previous(), default())
    };
    UPGRADE.set(pair).unwrap();
}

/// Returns the version in the sample's file.
pub fn default() -> String {
    pinned_version("KUBERNETES")
}

/// Returns the minor version before [`default`].
pub fn previous() -> String {
    pinned_version("PREBUILT_KUBERNETES")
}

/// Returns the version at which upgrades start.
pub fn old() -> String {
    UPGRADE.get().unwrap().0.clone()
}

/// Returns the target of upgrades.
pub fn new() -> String {
    UPGRADE.get().unwrap().1.clone()
}
