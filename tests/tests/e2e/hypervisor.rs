//! Runs the tests of the hypervisor and guest agent crates against the environment's libvirtd.

use seedbed_instance::MachineType;
use seedbed_tests::{TestContext, run_command};

/// Prints the output of a test program without its summary, because `hack/test` would count its tests a second time.
fn print_output(output: &str) {
    for line in output.lines().filter(|line| !line.starts_with("test result:")) {
        println!("{line}");
    }
}

/// Runs a test program of another crate for this type of machines.
fn run_tests(ctx: &TestContext, machines: MachineType, name: &str, arguments: &[&str]) {
    run_tests_at(ctx, machines, machines.uri(), name, arguments);
}

fn run_tests_at(ctx: &TestContext, machines: MachineType, uri: &str, name: &str, arguments: &[&str]) {
    let mut program = ctx.env.test_program(name);
    program
        .env("SEEDBED_LIBVIRT_URI", uri)
        .env("SEEDBED_LIBVIRT_DOMAIN_TYPE", machines.domain_type())
        .env("SEEDBED_LIBVIRT_POOL", "seedbed")
        .env("SEEDBED_RELEASE", &ctx.env.programs.release)
        .arg("--nocapture")
        .args(arguments);
    let output = run_command(&mut program).unwrap();
    print_output(&output);
    assert!(output.contains("test result: ok. 1 passed") && !output.contains("not run:"), "{output}");
}

/// Runs the conformance suite that every hypervisor passes.
pub async fn passes_conformance_suite(ctx: TestContext) {
    run_tests(&ctx, ctx.env.machine_type(), "libvirt", &["passes_the_suite_on_a_real_host"]);
}

/// Does the same with virtual machines that have empty disks, while the environment's own machines are containers.
pub async fn virtual_machines_pass_conformance_suite(ctx: TestContext) {
    run_tests(&ctx, MachineType::Emulated, "libvirt", &["passes_the_suite_on_a_real_host"]);
}

/// Creates a machine, runs jobs in its guest, and deletes it.
pub async fn runs_guest_jobs(ctx: TestContext) {
    run_tests(&ctx, ctx.env.machine_type(), "real_guest", &[]);
}

/// Ends a container machine and kills its callers, a hundred times each.
pub async fn survives_interrupted_agent_calls(ctx: TestContext) {
    // With the second URI, the host counts as remote, so the calls use libvirt's streams.
    for uri in [MachineType::Container.uri(), "lxc+unix:///system?socket=/run/libvirt/libvirt-sock"] {
        run_tests_at(&ctx, MachineType::Container, uri, "real_guest", &["--ignored", "rounds::"]);
    }
}

/// Runs the jobs of [`runs_guest_jobs`] in an emulated virtual machine, while the environment's own machines are containers.
pub async fn runs_emulated_guest_jobs(ctx: TestContext) {
    run_tests(&ctx, MachineType::Emulated, "real_guest", &[]);
}
