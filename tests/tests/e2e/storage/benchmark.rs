//! Compares the volumes of `seedbed-csi` with those of local-path-provisioner, in turns on one cluster.

use std::collections::BTreeMap;
use std::time::Instant;

use seedbed_tests::target_dir;
use serde_json::json;

use super::cluster::{Cluster, TOOLS, claim, load_tools, pod};
use crate::harness::Computer;
use crate::terminal::Terminal;

const ROUNDS: usize = 5;
/// The name of each workload, the direction that it measures, and its options.
const WORKLOADS: [(&str, &str, &str); 4] = [
    ("sequential_write", "write", "--rw=write --bs=1M --end_fsync=1"),
    ("sequential_overwrite", "write", "--rw=write --bs=1M --end_fsync=1 --overwrite=1"),
    ("random_read", "read", "--rw=randread --bs=4k --time_based --runtime=2"),
    ("synced_random_write", "write", "--rw=randwrite --bs=4k --fdatasync=1 --time_based --runtime=2"),
];

/// Returns the space that is used in the storage pool. A write to blocks that the host has already is faster than one to new blocks.
fn allocated_mebibytes(t: &Terminal) -> f64 {
    let table = t.command("df --block-size=1M --output=used").arg(t.instance().dir().join("pool")).text();
    table.split_whitespace().last().unwrap().parse().unwrap()
}

pub fn compare_with_local_path(computer: &mut Computer) {
    let t = &computer.terminal;
    let dev = Cluster::create(t, "--workers 1 --addon local-path-provisioner");
    load_tools(t);
    let on = |node| {
        let mut pod = pod("fio", node, &["data"]);
        pod["spec"]["containers"][0]["image"] = TOOLS.into();
        pod
    };
    let mut samples = BTreeMap::<String, Vec<f64>>::new();
    for class in ["local-path", "seedbed"].repeat(ROUNDS) {
        let mut record =
            |what: &str, value| samples.entry(format!("{what}/{class}")).or_default().push(value);
        let began = Instant::now();
        dev.start(&[claim("data", Some(class), "2Gi"), on("dev-workers-0")]);
        record("start_seconds", began.elapsed().as_secs_f64());
        let allocated = allocated_mebibytes(t);
        for (name, direction, options) in WORKLOADS {
            let fio = dev.kubectl("exec fio -- fio --name=job --filename=/data/file --size=512M --direct=1 --output-format=json");
            record(
                &format!("{name}_iops"),
                fio.words(options).json().unwrap()["jobs"][0][direction]["iops"].as_f64().unwrap(),
            );
        }
        record("allocated_mebibytes", allocated_mebibytes(t) - allocated);
        if class == "seedbed" {
            let began = Instant::now();
            dev.kubectl("delete pod fio").run();
            dev.start(&[on("dev-cp-0")]);
            record("move_seconds", began.elapsed().as_secs_f64());
        }
        dev.kubectl("delete pods,pvc --all").run();
        dev.wait_until_empty();
    }
    let mut report = json!({});
    for (name, mut values) in samples {
        values.sort_by(f64::total_cmp);
        report[name] = json!({"least": values[0], "median": values[ROUNDS / 2], "most": values[ROUNDS - 1]});
    }
    t.write(target_dir().join("bench/volumes.json"), format!("{report:#}\n"));
    println!("{report:#}");
}
