//! A client that writes to the cluster meanwhile and records the acknowledged writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::{ObjectMeta, PostParams};
use kube::config::Kubeconfig;
use seedbed_tests::{Objects, TestContext};

use super::environment::{CLUSTER, kubeconfig, name};

/// The pause between two writes. More frequent writes would slow down an emulated API server.
const WRITE_INTERVAL: Duration = Duration::from_secs(1);
const LABEL: &str = "seedbed.dev/written-in";
const VALUE: &str = "upgrade";

/// Writes until it is stopped.
pub struct BackgroundWriter {
    stop: StopOnDrop,
    thread: JoinHandle<Written>,
}

/// Stops the writer also if its case fails. It would otherwise keep writing during the later cases.
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[derive(Debug, Default)]
pub struct Written {
    /// Names of the objects whose creation the API server acknowledged.
    pub acknowledged: Vec<String>,
    /// The longest time between two acknowledged writes.
    pub longest_gap: Duration,
}

impl BackgroundWriter {
    /// Starts to create objects whose names begin with `prefix`. A response that takes longer than `timeout` does not count.
    pub async fn start(ctx: &TestContext, prefix: &'static str, timeout: Duration) -> Self {
        let kubeconfig = kubeconfig(ctx, CLUSTER).await;
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        // A separate thread, so that the test case does not delay the writes. It inherits the network namespace.
        let thread = std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            runtime.block_on(write(kubeconfig, prefix, timeout, &stopped))
        });
        Self { stop: StopOnDrop(stop), thread }
    }

    pub fn stop(self) -> Written {
        drop(self.stop);
        self.thread.join().unwrap()
    }
}

async fn write(kubeconfig: Kubeconfig, prefix: &str, timeout: Duration, stopped: &AtomicBool) -> Written {
    let mut written = Written::default();
    let mut api = Api::default_namespaced(seedbed_tests::client(kubeconfig.clone()).await);
    let mut last = Instant::now();
    for number in 0.. {
        if stopped.load(Ordering::Relaxed) {
            break;
        }
        let name = format!("{prefix}-{number:05}");
        let object = ConfigMap {
            metadata: ObjectMeta {
                name: Some(name.clone()),
                labels: Some([(LABEL.to_owned(), VALUE.to_owned())].into()),
                ..ObjectMeta::default()
            },
            ..ConfigMap::default()
        };
        let params = PostParams::default();
        if let Ok(Ok(_)) = tokio::time::timeout(timeout, api.create(&params, &object)).await {
            written.longest_gap = written.longest_gap.max(last.elapsed());
            last = Instant::now();
            written.acknowledged.push(name);
        } else {
            // The old connection may lead to a machine that no longer exists.
            api = Api::default_namespaced(seedbed_tests::client(kubeconfig.clone()).await);
        }
        tokio::time::sleep(WRITE_INTERVAL).await;
    }
    written
}

/// Returns the names of the acknowledged objects that no longer exist.
pub async fn lost_writes(objects: &Objects, written: &Written) -> Vec<String> {
    let found: std::collections::BTreeSet<String> =
        objects.list("ConfigMap", &format!("{LABEL}={VALUE}")).await.iter().map(name).collect();
    written.acknowledged.iter().filter(|written| !found.contains(*written)).cloned().collect()
}
