//! Measures a restore and a wake-up with and without memory, from the start of the command until the application answers.

use std::time::{Duration, Instant};

use seedbed_tests::target_dir;
use serde_json::json;

use super::application::Application;
use crate::harness::Computer;
use crate::terminal::Terminal;

/// Writes the times to `target/bench/saved-memory.json`.
pub fn benchmark(computer: &mut Computer) {
    let t = &computer.terminal;
    let application = Application::create(t, "");
    let mut report = json!({});
    for (name, flag) in [("memory", "--keep-memory"), ("disks", "")] {
        report[name]["snapshot_seconds"] =
            duration_of(t, &format!("snapshot create dev {name} {flag}")).into();
        application.shell("rm /dev/shm/index.html").run();
        report[name]["restore_seconds"] =
            until_it_answers(t, &application, &format!("snapshot restore {name}")).into();
        report[name]["hibernate_seconds"] =
            duration_of(t, &format!("cluster hibernate dev --keep-memory={}", !flag.is_empty())).into();
        report[name]["wake_seconds"] = until_it_answers(t, &application, "cluster wake dev").into();
    }
    for step in ["restore", "wake"] {
        let [memory, disks] =
            ["memory", "disks"].map(|name| report[name][format!("{step}_seconds")].as_f64().unwrap());
        report[format!("{step}_ratio")] = ((memory / disks * 100.0).round() / 100.0).into();
    }
    t.write(target_dir().join("bench/saved-memory.json"), format!("{report:#}\n"));
    println!("{report:#}");
}

fn duration_of(t: &Terminal, command: &str) -> f64 {
    let began = Instant::now();
    t.seedbed(command).run();
    seconds_since(began)
}

fn until_it_answers(t: &Terminal, application: &Application<'_>, command: &str) -> f64 {
    let began = Instant::now();
    let running = t.seedbed(command).words("--timeout 60").start();
    t.wait_every(Duration::from_millis(300), 300, "the application answers", || application.page().output());
    let seconds = seconds_since(began);
    println!("{}", t.check("the command succeeds", running.wait()));
    seconds
}

fn seconds_since(began: Instant) -> f64 {
    (began.elapsed().as_secs_f64() * 10.0).round() / 10.0
}
