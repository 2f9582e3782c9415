//! The script files are parts of scripts. Only a whole one shows whether each variable is set.

use std::process::Command;

use seedbed_guest_jobs::resume::{Restart, Role};
use seedbed_guest_jobs::upgrade::{GUEST_INFO_SCRIPT, UpgradeJob};
use strum::VariantArray as _;

use super::etcd_recovery::Recovery;
use super::guest::{Guest, Job};
use super::resume::Start;
use super::settings::{Edit, Step};

#[test]
fn whole_scripts_pass_shellcheck() {
    let guest = Guest::upgraded();
    let mut scripts = vec![
        GUEST_INFO_SCRIPT.to_owned(),
        Recovery.render(&guest).script,
        Start { role: Role::First, is_clone: true, restart: Restart::All }.render(&guest).script,
        Step(UpgradeJob::Reconfigure, Edit::Settings).render(&guest).script,
    ];
    scripts.extend(UpgradeJob::VARIANTS.iter().map(|job| job.render(&guest).script));
    for script in scripts {
        guest.put("job.sh", &script);
        let mut shellcheck = Command::new("shellcheck");
        shellcheck.args(["--shell=bash", "--include=SC2154"]).arg(guest.0.path().join("job.sh"));
        let output = shellcheck.output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}
