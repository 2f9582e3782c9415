//! What a case declares: its suites, its features, what it needs, and what it leaves behind.

use std::pin::Pin;
use std::time::Duration;

use seedbed_tests::TestContext;
use seedbed_tests::results::{Key, Machines};
use strum::{Display, EnumString};

use super::{Computer, Feature};

/// A group of cases that one make command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display, EnumString)]
#[strum(serialize_all = "lowercase")]
pub enum Suite {
    /// `make test`.
    Short,
    /// `make e2e-upgrade`, whose upgrades end at the version in `NEXT`.
    Upgrade,
    /// The only suite with virtual machines. They are emulated, unless `SEEDBED_MACHINES` is `kvm`.
    Emulated,
    Containers,
    Tutorial,
    Commands,
    Snapshots,
    Networks,
    Storage,
    Team,
    Install,
    Fresh,
    Takeover,
    /// Measurements, which have make targets of their own.
    Bench,
}

/// What exists when the body of a case starts. There are no other clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
pub enum Needs {
    #[strum(to_string = "an instance that has never had a cluster")]
    NewInstance,
    #[strum(to_string = "an instance")]
    Instance,
    #[strum(to_string = "an instance with three releases")]
    ThreeReleases,
    /// The sample is Ready. It can have add-ons, which the case must not rely on.
    #[strum(to_string = "the sample")]
    Sample,
    #[strum(to_string = "the sample with add-ons")]
    Addons,
    /// Like [`Self::Sample`], at the version from which upgrades start.
    #[strum(to_string = "an older sample")]
    OldSample,
    #[strum(to_string = "an older sample with add-ons")]
    OldAddons,
}

impl Needs {
    /// Returns true if the instance needs the releases of an upgrade.
    pub fn upgrades(self) -> bool {
        matches!(self, Self::ThreeReleases | Self::OldSample | Self::OldAddons)
    }
}

/// What a case that has passed leaves for the next one. After a failure, nothing is used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Leaves {
    /// The sample has the spec from its file, and the case has undone everything outside of the sample's namespace `default`.
    AsFound,
    /// The next case needs a new sample.
    ChangedClusters,
    /// The next case needs a new instance.
    ChangedInstance,
}

/// What a case with a computer of its own finds there. No instance has a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Display)]
pub enum Installed {
    /// The case runs `up` itself, or needs no instance.
    #[strum(to_string = "a computer without an instance")]
    Nothing,
    #[strum(to_string = "an instance of its own")]
    Instance,
    #[strum(to_string = "an instance of its own, without the images of add-ons")]
    BareInstance,
}

pub type Body = fn(TestContext) -> Pin<Box<dyn Future<Output = ()>>>;

#[derive(Clone, Copy)]
pub enum Work {
    /// A function that runs in the instance of the harness.
    Function { needs: Needs, leaves: Leaves, body: Body },
    /// A function whose instances no other case uses.
    Alone { installed: Installed, body: fn(&mut Computer) },
    /// A script in `tests` with its arguments, separated by spaces. It starts and removes its own instances.
    Script(&'static str),
}

#[derive(Clone, Copy)]
pub struct Case {
    pub name: &'static str,
    pub suites: &'static [Suite],
    pub features: &'static [Feature],
    pub work: Work,
}

impl Case {
    pub fn needs(&self) -> Option<Needs> {
        match self.work {
            Work::Function { needs, .. } => Some(needs),
            Work::Alone { .. } | Work::Script(_) => None,
        }
    }

    pub fn key(&self, machines: Machines) -> Key {
        Key { case: self.name.to_owned(), machines }
    }

    pub fn is_only_emulated(&self) -> bool {
        self.suites == [Suite::Emulated]
    }

    /// Returns true if the case is meant for this machine type, so that its result there is recorded.
    pub fn has_result_for(&self, machines: Machines) -> bool {
        match machines {
            Machines::Container => !self.is_only_emulated() && self.suites != [Suite::Bench],
            Machines::Emulated | Machines::Kvm => self.suites.contains(&Suite::Emulated),
        }
    }

    /// Guesses the duration on two CPUs, for a case that has no recorded one.
    pub fn estimate(&self, machines: Machines) -> Duration {
        let minutes = match (self.needs(), self.suites) {
            (Some(needs), _) if needs.upgrades() => 8,
            (Some(_), _) => 2,
            (None, [Suite::Install | Suite::Fresh]) => 60,
            (None, [Suite::Networks | Suite::Takeover | Suite::Team | Suite::Tutorial, ..]) => 20,
            (None, _) => 9,
        };
        let slowdown = if machines == Machines::Emulated { 8 } else { 1 };
        Duration::from_mins(minutes * slowdown)
    }

    /// Returns the name of the directory for the files that a failure leaves.
    pub fn directory_name(&self) -> String {
        let words = self.name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        words.collect::<Vec<_>>().join("-").to_lowercase()
    }
}
