//! Runs the selected cases one at a time, and records their results.
//!
//! `SEEDBED_E2E_SUITE` names the suite, or is `all` or `oldest`. Without it nothing runs, so that `cargo test --workspace` starts no cluster.

mod case;
mod computer;
mod failure_artifacts;
mod feature;
mod instance;
mod progress;
mod record;
mod sample;
mod script;
mod selection;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use libtest_mimic::{Arguments, Completion, Failed, Trial};
use seedbed_instance::MachineType;
use seedbed_tests::results::{Machines, Outcome};
use seedbed_tests::{EnvironmentOptions, panic_message, target_dir};

pub use self::case::{Case, Installed, Leaves, Needs, Suite, Work};
pub use self::computer::Computer;
pub use self::feature::Feature;
use self::instance::SharedInstance;
pub use self::sample::{delete_clusters, sample_objects};
use self::selection::Selection;
use crate::versions;

pub fn run(catalog: Vec<Case>) -> ExitCode {
    let result = match std::env::args().nth(1).as_deref() {
        Some("--generate-table") => record::regenerate(&catalog).map(|()| ExitCode::SUCCESS),
        Some("--check-table") => record::check_table(&catalog).map(|()| ExitCode::SUCCESS),
        _ => run_cases(catalog),
    };
    result.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::FAILURE
    })
}

fn run_cases(catalog: Vec<Case>) -> Result<ExitCode, String> {
    let mut arguments = Arguments::from_args();
    arguments.test_threads = Some(1);
    let requested = std::env::var("SEEDBED_E2E_SUITE").ok();
    let mut selection = Selection::new(requested.as_deref().unwrap_or("all"), &catalog, &arguments)?;
    selection.postpone_emulated_addons();
    if arguments.list {
        print_list(&selection.cases);
        return Ok(ExitCode::SUCCESS);
    }
    if requested.is_none() {
        println!("SKIPPED: SEEDBED_E2E_SUITE is not set");
        return Ok(ExitCode::SUCCESS);
    }
    if selection.cases.is_empty() {
        return Err("no case has that name: `make e2e-list` lists them".to_owned());
    }
    let instance = Mutex::new(SharedInstance::new(options_for(&selection)));
    let runner = Arc::new(Runner { catalog, selection, instance });
    let trials = runner.selection.cases.iter().map(|&case| {
        let runner = runner.clone();
        Trial::ignorable_test(case.name, move || runner.run_and_record(case))
    });
    let conclusion = libtest_mimic::run(&arguments, trials.collect());
    runner.instance.lock().unwrap_or_else(PoisonError::into_inner).remove()?;
    Ok(conclusion.exit_code())
}

struct Runner {
    catalog: Vec<Case>,
    selection: Selection,
    instance: Mutex<SharedInstance>,
}

impl Runner {
    fn run_and_record(&self, case: Case) -> Result<Completion, Failed> {
        if let Some(reason) = self.selection.reason_to_skip(&case) {
            return Ok(Completion::ignored_with(reason));
        }
        let key = self.selection.key(&case);
        let began = Instant::now();
        println!();
        // An instance that does not start panics, and the next case tries again.
        let result = catch_unwind(AssertUnwindSafe(|| self.run(case, key.machines)))
            .unwrap_or_else(|panic| Err(panic_message(&*panic)));
        let duration = began.elapsed();
        println!("took {} s: {}", duration.as_secs(), case.name);
        let outcome = if result.is_ok() { Outcome::Passed } else { Outcome::Failed };
        if case.has_result_for(key.machines)
            && let Err(error) = record::add(key.clone(), outcome, duration, &self.catalog)
        {
            println!("warning: the result is not recorded: {error}");
        }
        progress::add(&key, outcome);
        result?;
        Ok(Completion::Completed)
    }

    fn run(&self, case: Case, machines: Machines) -> Result<(), String> {
        let artifacts = target_dir().join("test-logs/e2e").join(case.directory_name());
        let _ = std::fs::remove_dir_all(&artifacts);
        let mut instance = self.instance.lock().unwrap_or_else(PoisonError::into_inner);
        match case.work {
            Work::Function { needs, leaves, body } => instance.run(needs, leaves, body, &artifacts),
            Work::Alone { installed, body } => {
                // The machines of the case need the CPUs and the memory.
                instance.remove()?;
                computer::run(installed, machine_type(machines), body, &artifacts)
            }
            Work::Script(line) => {
                instance.remove()?;
                script::run(line)
            }
        }
    }
}

fn machine_type(machines: Machines) -> MachineType {
    match machines {
        Machines::Container => MachineType::Container,
        Machines::Emulated => MachineType::Emulated,
        Machines::Kvm => MachineType::Kvm,
    }
}

/// Chooses the versions of the run, and returns the instance that its cases need.
fn options_for(selection: &Selection) -> EnvironmentOptions {
    let needs: Vec<Needs> = selection.cases.iter().filter_map(Case::needs).collect();
    let to_next = selection.suite == Some(Suite::Upgrade) || needs.contains(&Needs::ThreeReleases);
    versions::choose(to_next);
    let mut releases = Vec::new();
    if needs.iter().any(|needs| needs.upgrades()) {
        releases.push(versions::previous());
        releases.extend(to_next.then(versions::new));
    }
    EnvironmentOptions {
        machines: Some(machine_type(selection.machines)),
        other_releases: releases.leak(),
        simulated: false,
    }
}

fn print_list(cases: &[Case]) {
    for case in cases {
        let suites: Vec<String> = case.suites.iter().map(Suite::to_string).collect();
        let work = match case.work {
            Work::Function { needs, .. } => format!("needs {needs}"),
            Work::Alone { installed, .. } => format!("needs {installed}"),
            Work::Script(line) => format!("runs tests/{line}"),
        };
        println!("{}\n    {work}; suites: {}", case.name, suites.join(", "));
    }
}
