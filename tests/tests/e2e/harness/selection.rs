//! Decides which cases run, and on which machine type.

use std::time::Duration;

use jiff::Timestamp;
use libtest_mimic::{Arguments, Trial};
use seedbed_tests::results::oldest::{Candidate, next_batch};
use seedbed_tests::results::{Key, Machines, Outcome, Results};

use super::{Case, Leaves, Needs, Suite, Work, progress, record};

pub struct Selection {
    /// In an order in which they can share clusters.
    pub cases: Vec<Case>,
    pub suite: Option<Suite>,
    /// The machine type of all cases that can use it.
    pub machines: Machines,
    /// No case starts that is expected to end after this time.
    deadline: Option<Timestamp>,
    results: Results,
}

impl Selection {
    /// `name` is that of a suite, `all` or `oldest`.
    pub fn new(name: &str, catalog: &[Case], arguments: &Arguments) -> Result<Self, String> {
        let results = record::load()?;
        let mut cases = catalog.to_vec();
        cases.retain(|case| !arguments.is_filtered_out(&Trial::test(case.name, || Ok(()))));
        match name {
            "oldest" => Self::oldest(cases, results),
            "all" => {
                let default = if cases.iter().all(Case::is_only_emulated) {
                    Machines::Emulated
                } else {
                    Machines::Container
                };
                let machines = requested_virtual_machines().unwrap_or(default);
                Ok(Self { cases, suite: None, machines, deadline: None, results })
            }
            _ => {
                let suite = name.parse().map_err(
                    |_| "invalid SEEDBED_E2E_SUITE: `make e2e-list` shows the suites of all cases",
                )?;
                cases.retain(|case| case.suites.contains(&suite));
                let machines = match suite {
                    Suite::Emulated => requested_virtual_machines().unwrap_or(Machines::Emulated),
                    _ => Machines::Container,
                };
                Ok(Self { cases, suite: Some(suite), machines, deadline: None, results })
            }
        }
    }

    /// The batch depends on `SEEDBED_E2E_SECONDS` and not on the clock, because `hack/test` first lists it to build what it needs.
    fn oldest(mut cases: Vec<Case>, results: Results) -> Result<Self, String> {
        let time_left = Duration::from_secs(variable("SEEDBED_E2E_SECONDS")?);
        let deadline = Timestamp::UNIX_EPOCH + Duration::from_secs(variable("SEEDBED_E2E_DEADLINE")?);
        let mut candidates = Vec::new();
        for case in &cases {
            for machines in [Machines::Container, Machines::Emulated] {
                let key = case.key(machines);
                let has_run = progress::has(&key, Outcome::Passed) || progress::has(&key, Outcome::Failed);
                if case.has_result_for(machines) && !has_run {
                    candidates.push(Candidate { key, estimate: case.estimate(machines) });
                }
            }
        }
        let batch = next_batch(candidates, &results, time_left);
        let machines = batch.first().map_or(Machines::Container, |key| key.machines);
        cases.retain(|case| batch.contains(&case.key(machines)));
        Ok(Self { cases, suite: None, machines, deadline: Some(deadline), results })
    }

    /// Add-ons stay in the sample, and their idle pods take much of an emulated CPU. So the cases that need none come first.
    pub fn postpone_emulated_addons(&mut self) {
        if self.machines != Machines::Emulated {
            return;
        }
        let keeps_plain_sample = |case: &Case| {
            matches!(
                case.work,
                Work::Function { needs: Needs::NewInstance | Needs::Sample, leaves: Leaves::AsFound, .. }
            )
        };
        self.cases.sort_by_key(|case| !keeps_plain_sample(case));
    }

    pub fn key(&self, case: &Case) -> Key {
        case.key(match case.work {
            Work::Alone { .. } if self.machines == Machines::Container && case.is_only_emulated() => {
                Machines::Emulated
            }
            Work::Function { .. } | Work::Alone { .. } => self.machines,
            Work::Script(_) => Machines::Container,
        })
    }

    pub fn reason_to_skip(&self, case: &Case) -> Option<&'static str> {
        let key = self.key(case);
        if progress::has(&key, Outcome::Passed) {
            return Some("it has already passed");
        }
        let deadline = self.deadline?;
        let candidate = Candidate { estimate: case.estimate(key.machines), key };
        let end = Timestamp::now() + candidate.expected_duration(&self.results);
        (end > deadline).then_some("too little time is left")
    }
}

fn requested_virtual_machines() -> Option<Machines> {
    let requested = std::env::var("SEEDBED_MACHINES").ok()?;
    requested.parse().ok().filter(|machines| *machines != Machines::Container)
}

fn variable(name: &str) -> Result<u64, String> {
    let text = std::env::var(name).unwrap_or_default();
    text.parse().map_err(|_| format!("invalid {name} {text:?}: run the tests with make e2e-oldest"))
}
