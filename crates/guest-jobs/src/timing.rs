//! Timing profiles: periods and timeouts of the cluster components.
//!
//! `Standard` keeps the defaults of Kubernetes in a running cluster; only its startup probes are more frequent. `Relaxed` is for hosts that emulate the processors of their guests. With
//! the default settings, an idle control plane uses more than one core on such a host, and leases expire because
//! components renew them too late.
//!
//! [`RELAXED_SETTINGS`] lists the differences between the profiles. Both the renderer and the reference page use this list.
//!
//! kubeadm's own `timeouts` are the same in both profiles: several times the defaults. `Relaxed` deliberately keeps two
//! defaults:
//!
//! - the period of startup probes (10 s), because each probe takes CPU time from the component that starts;
//! - the period in which the kubelet reads static pod manifests (20 s, in addition to inotify).

use seedbed_crds::TimingProfile;

/// The component that reads a setting, and how it is passed to the component.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SettingTarget {
    /// An argument of kube-apiserver.
    ApiServerArgument,
    /// An argument of kube-controller-manager.
    ControllerManagerArgument,
    /// An argument of kube-scheduler.
    SchedulerArgument,
    EtcdArgument,
    /// An argument of etcd 3.6 and later, which Kubernetes uses since version 1.34. Older versions of etcd do not start with
    /// this argument.
    Etcd36Argument,
    /// An environment variable of etcd, kube-apiserver, kube-controller-manager and kube-scheduler.
    StaticPodEnvironment,
    KubeletConfiguration,
    /// A flag of the kubelet that has no field in its configuration.
    KubeletFlag,
    /// An environment variable of the kubelet.
    KubeletEnvironment,
    /// An environment variable of containerd. Its shims inherit all but `GOMAXPROCS`, which containerd sets for them.
    ContainerdEnvironment,
    /// A setting of the systemd units of containerd and the kubelet, which all containers inherit.
    ServiceUnit,
    /// A setting of containerd's plugin `io.containerd.cri.v1.runtime`.
    ContainerdRuntime,
    /// A setting of containerd's plugin `io.containerd.cri.v1.images`.
    ContainerdImages,
    /// A field of the probes of the control plane's static pods, as `<probe>.<field>`.
    StaticPodProbe,
    CoreDnsProbe,
}

/// One setting that differs between the profiles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimingSetting {
    pub target: SettingTarget,
    pub name: &'static str,
    /// The value in `Standard`: the default of Kubernetes 1.35 and containerd 2.3. Empty if the environment variable is not
    /// set. Seedbed does not write this value to any file.
    pub standard: &'static str,
    pub relaxed: &'static str,
    /// The reason for the change, and its drawbacks.
    pub reason: &'static str,
}

const ETCD_REASON: &str = "a slow response from etcd must not make a working API server unready or restart it; in return, a hanging etcd is detected later";
const LEASE_REASON: &str = "a component that renews its lease too late exits, and restarting it takes a minute on an emulated CPU; a dead leader is replaced after up to two minutes";
const RENEW_REASON: &str = "must be shorter than the lease";
const RETRY_REASON: &str =
    "an idle cluster writes less; a standby checks less often whether the lease has expired";
const SLOW_REQUEST_REASON: &str = "on an emulated CPU most requests take longer than the default, and etcd reports each of them; requests of up to 10 s are not reported";
const PREEMPTION_REASON: &str = "the Go runtime interrupts goroutines that run for more than 10 ms, which under emulation is nearly always; a goroutine in a tight loop can delay the others of its process";
const PROCESSORS_REASON: &str = "the Go runtime spends less time on scheduling goroutines, which is about 15 % of the CPU time of an idle control plane; the process uses at most one CPU, even if the machine has more";

/// The settings in which `Relaxed` differs from `Standard`.
pub const RELAXED_SETTINGS: &[TimingSetting] = &[
    TimingSetting {
        target: SettingTarget::ApiServerArgument,
        name: "etcd-healthcheck-timeout",
        standard: "2s",
        relaxed: "20s",
        reason: ETCD_REASON,
    },
    TimingSetting {
        target: SettingTarget::ApiServerArgument,
        name: "etcd-readycheck-timeout",
        standard: "2s",
        relaxed: "20s",
        reason: ETCD_REASON,
    },
    TimingSetting {
        target: SettingTarget::ControllerManagerArgument,
        name: "leader-elect-lease-duration",
        standard: "15s",
        relaxed: "120s",
        reason: LEASE_REASON,
    },
    TimingSetting {
        target: SettingTarget::ControllerManagerArgument,
        name: "leader-elect-renew-deadline",
        standard: "10s",
        relaxed: "80s",
        reason: RENEW_REASON,
    },
    TimingSetting {
        target: SettingTarget::ControllerManagerArgument,
        name: "leader-elect-retry-period",
        standard: "2s",
        relaxed: "20s",
        reason: RETRY_REASON,
    },
    TimingSetting {
        target: SettingTarget::ControllerManagerArgument,
        name: "node-monitor-grace-period",
        standard: "50s",
        relaxed: "150s",
        reason: "as with the default, five renewals of the node lease may be late; a dead node is detected after 150 s",
    },
    TimingSetting {
        target: SettingTarget::SchedulerArgument,
        name: "leader-elect-lease-duration",
        standard: "15s",
        relaxed: "120s",
        reason: LEASE_REASON,
    },
    TimingSetting {
        target: SettingTarget::SchedulerArgument,
        name: "leader-elect-renew-deadline",
        standard: "10s",
        relaxed: "80s",
        reason: RENEW_REASON,
    },
    TimingSetting {
        target: SettingTarget::SchedulerArgument,
        name: "leader-elect-retry-period",
        standard: "2s",
        relaxed: "20s",
        reason: RETRY_REASON,
    },
    TimingSetting {
        target: SettingTarget::EtcdArgument,
        name: "heartbeat-interval",
        standard: "100",
        relaxed: "500",
        reason: "milliseconds; etcd wakes up less often, and the heartbeats of members on a busy host still arrive in time",
    },
    TimingSetting {
        target: SettingTarget::EtcdArgument,
        name: "election-timeout",
        standard: "1000",
        relaxed: "5000",
        reason: "milliseconds; this is ten heartbeat intervals, as with the default; a dead leader is replaced after 5 s",
    },
    TimingSetting {
        target: SettingTarget::EtcdArgument,
        name: "log-level",
        standard: "info",
        relaxed: "error",
        reason: "etcd writes less; warnings and elections are missing from its log",
    },
    TimingSetting {
        target: SettingTarget::Etcd36Argument,
        name: "warning-apply-duration",
        standard: "100ms",
        relaxed: "10s",
        reason: SLOW_REQUEST_REASON,
    },
    TimingSetting {
        target: SettingTarget::Etcd36Argument,
        name: "warning-unary-request-duration",
        standard: "300ms",
        relaxed: "10s",
        reason: SLOW_REQUEST_REASON,
    },
    TimingSetting {
        target: SettingTarget::Etcd36Argument,
        name: "watch-progress-notify-interval",
        standard: "5s",
        relaxed: "60s",
        reason: "fewer notifications for each watch of the API server, which requests them itself when a consistent read needs one; an idle watch resumes from an older revision",
    },
    TimingSetting {
        target: SettingTarget::StaticPodEnvironment,
        name: "GODEBUG",
        standard: "",
        relaxed: "asyncpreemptoff=1",
        reason: PREEMPTION_REASON,
    },
    TimingSetting {
        target: SettingTarget::StaticPodEnvironment,
        name: "GOMAXPROCS",
        standard: "",
        relaxed: "1",
        reason: PROCESSORS_REASON,
    },
    TimingSetting {
        target: SettingTarget::KubeletConfiguration,
        name: "syncFrequency",
        standard: "1m0s",
        relaxed: "5m0s",
        reason: "the kubelet compares running pods with their specs less often; a changed ConfigMap or Secret reaches a mounted volume up to five minutes later",
    },
    TimingSetting {
        target: SettingTarget::KubeletConfiguration,
        name: "nodeStatusUpdateFrequency",
        standard: "10s",
        relaxed: "60s",
        reason: "the kubelet computes the state of the node less often; changes such as disk pressure are reported up to a minute later, and so is the first Ready of a node that needs more than two minutes for it",
    },
    TimingSetting {
        target: SettingTarget::KubeletConfiguration,
        name: "nodeStatusReportFrequency",
        standard: "5m0s",
        relaxed: "5m0s",
        reason: "the default, set explicitly because it otherwise follows nodeStatusUpdateFrequency",
    },
    TimingSetting {
        target: SettingTarget::KubeletConfiguration,
        name: "nodeLeaseDurationSeconds",
        standard: "40",
        relaxed: "120",
        reason: "the kubelet renews the lease after a quarter of its duration: every 30 s instead of every 10 s",
    },
    TimingSetting {
        target: SettingTarget::KubeletFlag,
        name: "housekeeping-interval",
        standard: "10s",
        relaxed: "60s",
        reason: "the kubelet reads container statistics less often; evictions use figures that are up to a minute old",
    },
    TimingSetting {
        target: SettingTarget::KubeletEnvironment,
        name: "GODEBUG",
        standard: "",
        relaxed: "asyncpreemptoff=1",
        reason: "the same reason as for the static pods",
    },
    TimingSetting {
        target: SettingTarget::KubeletEnvironment,
        name: "GOMAXPROCS",
        standard: "",
        relaxed: "1",
        reason: "the same reason as for the static pods",
    },
    TimingSetting {
        target: SettingTarget::ContainerdEnvironment,
        name: "GODEBUG",
        standard: "",
        relaxed: "asyncpreemptoff=1",
        reason: "the same reason as for the static pods; the shims of the containers inherit the variable",
    },
    TimingSetting {
        target: SettingTarget::ContainerdEnvironment,
        name: "GOMAXPROCS",
        standard: "",
        relaxed: "1",
        reason: "the same reason as for the static pods; importing a container image uses at most one CPU",
    },
    TimingSetting {
        target: SettingTarget::ServiceUnit,
        name: "TimerSlackNSec",
        standard: "50us",
        relaxed: "20ms",
        reason: "an emulator discards its caches at each switch between processes, and the Go runtime causes most switches with very short sleeps; in return, each sleep or timeout of a container can last 20 ms longer",
    },
    TimingSetting {
        target: SettingTarget::ServiceUnit,
        name: "CPUSchedulingPolicy",
        standard: "other",
        relaxed: "batch",
        reason: "a process that wakes up does not interrupt the running one, which saves more switches; in return, it waits until the end of that time slice",
    },
    TimingSetting {
        target: SettingTarget::ContainerdRuntime,
        name: "stats_collect_period",
        standard: "1s",
        relaxed: "5m",
        reason: "containerd reads the statistics of each container and sandbox in this period; the CPU usage that `crictl stats` shows is up to five minutes old",
    },
    TimingSetting {
        target: SettingTarget::ContainerdRuntime,
        name: "stats_retention_period",
        standard: "2m",
        relaxed: "15m",
        reason: "containerd needs two samples to compute the CPU usage",
    },
    TimingSetting {
        target: SettingTarget::ContainerdImages,
        name: "stats_collect_period",
        standard: "10",
        relaxed: "300",
        reason: "seconds; containerd measures its file system snapshots less often; the disk usage that it reports for containers and images is up to five minutes old",
    },
    TimingSetting {
        target: SettingTarget::StaticPodProbe,
        name: "livenessProbe.periodSeconds",
        standard: "10",
        relaxed: "60",
        reason: "each probe is a TLS handshake; a component that hangs is restarted after 8 minutes instead of 80 s",
    },
    TimingSetting {
        target: SettingTarget::StaticPodProbe,
        name: "readinessProbe.periodSeconds",
        standard: "1",
        relaxed: "60",
        reason: "each probe is a TLS handshake; the kubelet probes immediately after a component has started, but a component that is not ready then, or recovers later, is reported as Ready up to a minute later",
    },
    TimingSetting {
        target: SettingTarget::CoreDnsProbe,
        name: "readinessProbe.timeoutSeconds",
        standard: "1",
        relaxed: "15",
        reason: "a busy emulated CPU responds slowly, and a slow DNS server is better than none; CoreDNS still receives requests for up to 45 s after it hangs",
    },
    TimingSetting {
        target: SettingTarget::CoreDnsProbe,
        name: "livenessProbe.timeoutSeconds",
        standard: "5",
        relaxed: "15",
        reason: "restarting CoreDNS because of a slow response would add even more load to the emulated CPU",
    },
    TimingSetting {
        target: SettingTarget::CoreDnsProbe,
        name: "livenessProbe.periodSeconds",
        standard: "10",
        relaxed: "60",
        reason: "fewer probes; CoreDNS is restarted after 5 minutes instead of 50 s if it hangs",
    },
];

impl SettingTarget {
    /// Returns the names and values of the target's settings in a profile. Only `Relaxed` has some.
    pub fn settings(self, profile: TimingProfile) -> impl Iterator<Item = (&'static str, &'static str)> {
        RELAXED_SETTINGS
            .iter()
            .filter(move |row| profile == TimingProfile::Relaxed && row.target == self)
            .map(|row| (row.name, row.relaxed))
    }
}
