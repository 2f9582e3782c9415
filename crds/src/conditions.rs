//! Condition types, and the reasons of conditions with their remedies. The documentation is generated from
//! them.

use std::fmt;

macro_rules! conditions {
    ($($(#[doc = $doc:literal])+ $name:ident = $type_:literal on [$($kind:ident),+],)+) => {
        /// Condition types. Every kind has `Reconciling`, `Stalled` and a summary: `Succeeded` for a
        /// `ClusterUpgrade` and a `ClusterRestore`, and `Ready` for all others. kstatus reads `Ready`, `Reconciling` and `Stalled`.
        pub mod condition {
            $($(#[doc = $doc])+ pub const $name: &str = $type_;)+

            /// A condition type, for the documentation.
            #[derive(Debug, Clone, Copy, PartialEq, Eq)]
            pub struct ConditionType {
                /// The `type` of the condition.
                pub name: &'static str,
                /// What the status True means.
                pub meaning: &'static str,
                /// The kinds that have the condition.
                pub kinds: &'static [&'static str],
            }

            /// All condition types.
            pub const ALL: &[ConditionType] = &[
                $(ConditionType { name: $type_, meaning: concat!($($doc,)+).trim_ascii(), kinds: &[$(crate::Kind::$kind.as_str()),+] },)+
            ];
        }
    };
}

conditions! {
    /// Summary: the object is in the desired state.
    READY = "Ready" on [DevCluster, NodePool, ClusterSnapshot, ClusterPool, ClusterClaim, DevMachine, HypervisorHost, KubernetesRelease],
    /// Summary: the upgrade or the restore is complete. For a dry run: the upgrade is planned, and the preflight checks
    /// found no errors.
    SUCCEEDED = "Succeeded" on [ClusterUpgrade, ClusterRestore],
    /// The operator is working on the object, or is waiting for something.
    RECONCILING = "Reconciling" on [DevCluster, NodePool, ClusterUpgrade, ClusterSnapshot, ClusterRestore, ClusterPool, ClusterClaim, DevMachine, HypervisorHost, KubernetesRelease],
    /// The operator cannot continue until the user changes something.
    STALLED = "Stalled" on [DevCluster, NodePool, ClusterUpgrade, ClusterSnapshot, ClusterRestore, ClusterPool, ClusterClaim, DevMachine, HypervisorHost, KubernetesRelease],
    /// The upgrade can no longer be rolled back.
    POINT_OF_NO_RETURN_PASSED = "PointOfNoReturnPassed" on [ClusterUpgrade],
    /// The Kubernetes version of the cluster differs from `spec.version`.
    VERSION_DRIFT = "VersionDrift" on [DevCluster],
    /// The settings of the control plane differ from the spec, or its certificates are due for renewal.
    SETTINGS_DRIFT = "SettingsDrift" on [DevCluster],
    /// False while the cluster's upgrade waits for approval. Otherwise, the cluster does not have this condition.
    UPGRADE_APPROVED = "UpgradeApproved" on [DevCluster],
    /// The parts of the spec that the schema cannot validate are valid.
    SPEC_VALID = "SpecValid" on [DevCluster],
    /// The operator has chosen a host for a cluster without `spec.hostRef`. The message says why it did not choose each of the other hosts.
    HOST_SELECTED = "HostSelected" on [DevCluster],
    /// The host is reachable.
    HOST_REACHABLE = "HostReachable" on [DevCluster, HypervisorHost],
    /// The operator can connect to the nodes on a remote host.
    NODES_REACHABLE = "NodesReachable" on [HypervisorHost],
    /// The storage pool has at least 3 GiB free. With less, writes of machines may soon fail. Below 1 GiB, the operator takes no snapshots.
    DISK_SPACE_AVAILABLE = "DiskSpaceAvailable" on [HypervisorHost],
    /// The release exists, and all of its files are on the host.
    RELEASE_AVAILABLE = "ReleaseAvailable" on [DevCluster, KubernetesRelease],
    /// The network of the cluster is active.
    NETWORK_READY = "NetworkReady" on [DevCluster],
    /// The cluster is connected to all of `spec.network.peers`. A cluster without peers does not have this condition.
    PEERS_CONNECTED = "PeersConnected" on [DevCluster],
    /// kubeadm initialized the control plane. From then on, the cluster contains data.
    CONTROL_PLANE_INITIALIZED = "ControlPlaneInitialized" on [DevCluster],
    /// The API server responds, and the control plane's nodes are Ready.
    CONTROL_PLANE_READY = "ControlPlaneReady" on [DevCluster],
    /// All workers are Ready.
    WORKERS_READY = "WorkersReady" on [DevCluster],
    /// Cluster DNS is available.
    DNS_READY = "DNSReady" on [DevCluster],
    /// `NetworkPolicy` objects are enforced.
    NETWORK_POLICY_ENFORCED = "NetworkPolicyEnforced" on [DevCluster],
    /// Every machine has its own kernel, as in production.
    KERNEL_ISOLATED = "KernelIsolated" on [DevCluster],
    /// All add-ons are installed, and their pods are Ready.
    ADDONS_READY = "AddonsReady" on [DevCluster],
    /// The cluster has the controllers and add-ons that its objects need. `False` if, for example, an Ingress has no ingress controller.
    WORKLOADS_SUPPORTED = "WorkloadsSupported" on [DevCluster],
    /// The operator can create, attach, expand and copy the volumes that the cluster requests. Only a cluster with the add-on
    /// `seedbed-csi` has the condition, and `Ready` does not depend on it.
    VOLUMES_READY = "VolumesReady" on [DevCluster],
    /// The API server can verify the tokens of all issuers in `spec.apiServer.oidc`. Only a cluster with such issuers has the
    /// condition, and `Ready` does not depend on it.
    OIDC_READY = "OIDCReady" on [DevCluster],
    /// The machine exists, is running and is connected to its network.
    INFRASTRUCTURE_READY = "InfrastructureReady" on [DevMachine],
    /// kubeadm succeeded on the machine.
    BOOTSTRAPPED = "Bootstrapped" on [DevMachine],
    /// The node of the machine is Ready.
    NODE_READY = "NodeReady" on [DevMachine],
    /// All machines of the pool, or all control plane machines of the cluster, have the settings of the current spec.
    UP_TO_DATE = "UpToDate" on [DevCluster, NodePool],
}

macro_rules! reasons {
    ($($(#[doc = $doc:literal])+ $name:ident => $remedy:literal,)+) => {
        /// The reason of a condition.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        pub enum Reason { $($(#[doc = $doc])+ $name,)+ }

        impl Reason {
            /// All reasons.
            pub const ALL: &'static [Self] = &[$(Self::$name,)+];

            /// Returns the reason as a condition contains it.
            pub fn as_str(self) -> &'static str {
                match self { $(Self::$name => stringify!($name),)+ }
            }

            /// Returns the reason with this name.
            pub fn of(text: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|reason| reason.as_str() == text)
            }

            /// Returns what the reason means.
            pub fn meaning(self) -> &'static str {
                match self { $(Self::$name => concat!($($doc,)+).trim_ascii(),)+ }
            }

            /// Returns what the user can do about it.
            pub fn remedy(self) -> &'static str {
                match self { $(Self::$name => $remedy,)+ }
            }
        }
    };
}

reasons! {
    /// The object is in the desired state.
    AsExpected => "Nothing to do.",
    /// The operator has not observed the object yet.
    NotObserved => "Wait. If the reason does not change, check that the operator is running and holds its lease.",
    /// The operator is working on the object.
    Reconciling => "Wait. The message names the step.",
    /// An API server rejects a request of the operator, for example because of an admission webhook, a quota or a missing
    /// permission.
    RequestRejected => "Fix the cause that the API server's response in the message describes. The operator retries the request.",
    /// `spec.paused` is true, so the operator changes nothing.
    Paused => "Set spec.paused to false to continue.",
    /// The cluster's machines are shutting down for hibernation, or are saving their memory.
    Hibernating => "Wait. A guest that does not shut down within two minutes is forced off.",
    /// The cluster's machines are off, because of `spec.powerState` or a schedule.
    Hibernated => "To start the cluster, run kubectl seedbed cluster wake NAME, or set spec.powerState of the DevCluster to Running.",
    /// The cluster is starting after hibernation.
    Waking => "Wait. If the cluster is not Ready after ten minutes, the reason changes to show what is not ready.",
    /// The disks of the cluster are being copied or imported.
    TakingSnapshot => "Wait.",
    /// The machine is being deleted, and keeps its disks until they are copied into the final snapshot of its cluster.
    WaitingForFinalSnapshot => "Wait, or correct what the message names. To delete without a snapshot, set spec.deletionPolicy of the DevCluster to Delete.",
    /// The `ClusterSnapshot` that the object names does not exist.
    SnapshotNotFound => "Correct the name, or import the snapshot. kubectl seedbed snapshot list shows all snapshots.",
    /// A volume or the Secret of the snapshot is missing, or the snapshot is not compatible with the cluster.
    SnapshotUnusable => "Follow the message, or use another snapshot.",
    /// A `ClusterRestore` is replacing the cluster's machines, or a machine is starting from the disks of a snapshot.
    Restoring => "Wait.",
    /// The cluster was restored from a snapshot. If the snapshot has an older version than the spec, the operator does not start an upgrade.
    Restored => "To keep the older version, set spec.version to it. To upgrade again, create a ClusterUpgrade.",
    /// The restore failed. The message says whether the cluster was changed.
    RestoreFailed => "Correct the cause in the message, and create another ClusterRestore.",
    /// The `ClusterPool` is creating, hibernating or waking members, or deleting those that it does not need.
    PreparingMembers => "Wait. kubectl --context seed get devclusters --selector seedbed.dev/cluster-pool=NAME shows the progress of each member.",
    /// An unclaimed member of the `ClusterPool` has failed. The pool keeps it for a while, and then replaces it.
    MemberFailed => "Correct the error in the message, in the template or the snapshot of the pool. Until the member is replaced, you can inspect it like any other cluster.",
    /// The `ClusterPool` in `spec.poolRef` does not exist.
    ClusterPoolNotFound => "Create the ClusterPool, or delete this claim. kubectl seedbed pool list shows all pools.",
    /// The `ClusterClaim` waits until its pool has a member for it.
    WaitingForMember => "Wait, or correct the problem of the pool that the message names. To wait less, raise spec.size or spec.maxSize of the ClusterPool.",
    /// The cluster of the `ClusterClaim` was deleted. A claim never gets a second one.
    ClaimedClusterDeleted => "Delete the ClusterClaim, and create it again.",
    /// The object is being deleted.
    Deleting => "Wait. The message names what is not deleted yet.",
    /// The `DevMachine` of the last control plane node was deleted. The machine keeps running until a replacement has the cluster's data.
    WaitingForReplacement => "Wait, or follow the message. To delete the cluster with its data, delete the DevCluster.",
    /// The spec contains an invalid value. The message contains the field, the value and what is expected.
    InvalidSpec => "Change the field that the message names.",
    /// A patch of kubeadm's configuration cannot be applied, or the patched document is invalid.
    InvalidPatch => "Correct the patch whose number is in the message.",
    /// The cluster runs with a setting that is rejected for new clusters.
    UnsupportedSetting => "Follow the message. If the field cannot be changed, create the cluster again without the setting.",
    /// A Secret that contains the text of a file does not exist, does not have the key, or holds the keys of a cluster.
    SecretNotFound => "Create the Secret with that key, or change the reference.",
    /// The `DevCluster` in `spec.clusterRef` does not exist.
    ClusterNotFound => "Create the DevCluster, or delete this object.",
    /// The machines of another object have the same names, or the name of a Secret is taken.
    NameConflict => "Create the object with another name, or delete the Secret or the resource on the host with that name if nobody needs it.",
    /// The cluster's `HypervisorHost` does not exist.
    HostNotFound => "Create the HypervisorHost, or change spec.hostRef.",
    /// The operator has chosen the host in `status.host`.
    HostSelected => "Nothing to do.",
    /// No host is available for the cluster.
    NoHostAvailable => "The message says why each host was ruled out. Fix the cause for one of the hosts, or add a host. The cluster is created as soon as it fits.",
    /// The host is unschedulable, or does not accept clusters from this namespace.
    HostRefusesCluster => "Reference another host, remove spec.hostRef so that the operator chooses one, or ask the host's administrator.",
    /// The host is unreachable. Its machines may still be running.
    HostUnreachable => "Check that the libvirt daemon of the host is running and that spec.libvirt.uri of the HypervisorHost is correct. For a simulated host, check that seedbed-simulator is running and listens on spec.simulated.socket.",
    /// The host is reachable.
    HostReachable => "Nothing to do.",
    /// The operator has connected to a node on the host.
    NodesReachable => "Nothing to do.",
    /// The host has no running node to which the operator could connect.
    NoNodes => "Nothing to do. The message names the route that the operator will need.",
    /// The operator cannot connect to the nodes, and their networks use NAT.
    NetworksNotRouted => "Set spec.libvirt.routed, add the route in the message, and create the clusters again.",
    /// The operator cannot connect to the nodes, although the host routes their networks.
    RouteMissing => "Add the route in the message.",
    /// The storage pool of the host does not exist or is not active.
    StoragePoolUnusable => "Define and start the pool on the host, or change spec.libvirt.storagePool.",
    /// No `KubernetesRelease` has the required version, or the one in `spec.releaseRef` does not exist.
    ReleaseNotFound => "Add the Kubernetes version with kubectl seedbed release add VERSION, or change the field that the message names. In a seed cluster of your own, create the KubernetesRelease.",
    /// Files of the release are being copied to the host.
    ReleaseTransferring => "Wait.",
    /// A file of the release cannot be read, or its digest differs from the spec.
    ReleaseInvalid => "Correct the url of the release, as the message says. If the sha256 is wrong, delete the release and create it again.",
    /// The files of the release are on the host.
    ReleasePresent => "Nothing to do.",
    /// The range overlaps with another one that is in use on the host.
    CIDRInUse => "Choose another range, or remove network.nodeCIDR to get a free one.",
    /// The address range of the host has no free subnet.
    AddressesExhausted => "Delete clusters, or widen nodeAddressRange of the HypervisorHost.",
    /// The `ConfigMap` with the addresses of the machines is unreadable, or was deleted and cannot be restored from the
    /// host.
    AllocationsUnusable => "Follow the message, which names the ConfigMap.",
    /// The host does not have enough free memory or disk space for the machine.
    InsufficientCapacity => "Follow the message, which contains the numbers. The machine is created as soon as it fits.",
    /// The network is active.
    NetworkActive => "Nothing to do.",
    /// An operation on the host failed.
    HostOperationFailed => "Read the error of the host in the message. The operation is retried with increasing delays.",
    /// A machine cannot start, because its host does not have a directory that it mounts.
    MountNotFound => "Create the directory, or rename it back. The machine then starts by itself.",
    /// The virtual machine is being created.
    Provisioning => "Wait. The message names the step.",
    /// The virtual machine is running.
    Running => "Nothing to do.",
    /// The disk of a machine that was a node no longer exists on the host.
    MachineLost => "Wait: the operator replaces the machine. If it was the only control plane node, restore its volume, or delete the DevCluster and create it again.",
    /// The virtual machine is not running.
    NotRunning => "Wait. The operator starts the machine again. If that fails, the message says why.",
    /// The guest is shutting down, because a user is halting or restarting the machine.
    ShuttingDown => "Wait. If the guest takes longer than two minutes, the operator forces it off.",
    /// A user halted the machine.
    Halted => "To start the machine, set spec.powerState of the DevMachine to Running.",
    /// A user suspended the machine.
    Suspended => "To resume the machine, set spec.powerState of the DevMachine to Running.",
    /// A user disconnected the machine from its network.
    Isolated => "To reconnect the machine, set spec.network of the DevMachine to Connected.",
    /// The guest agent does not respond yet.
    WaitingForGuest => "Wait for the guest to boot. If it takes long, check its console with kubectl seedbed node console.",
    /// A machine or an add-on waits until the control plane is ready for it.
    WaitingForControlPlane => "Wait for the control plane. Its DevMachine shows the progress.",
    /// kubeadm is running.
    Bootstrapping => "If the message has the error of a component, correct its settings. Otherwise wait: after 45 minutes, the machine is Stalled, and the message names the log of the job.",
    /// kubeadm succeeded.
    BootstrapSucceeded => "Nothing to do.",
    /// kubeadm failed and is retried.
    BootstrapFailed => "Wait for the next attempt. If it fails too, correct the cause. The message contains the last lines of the log.",
    /// kubeadm failed in all of its attempts.
    BootstrapAttemptsExhausted => "Correct the cause in the spec, and the machine is created again. Or delete the DevMachine to retry. The message contains the last lines of the log.",
    /// The machine has no node yet.
    NodeNotRegistered => "Wait until the kubelet registers the node. A worker whose node was deleted joins again after five minutes.",
    /// The node is Ready.
    NodeReady => "Nothing to do.",
    /// The node is not Ready.
    NodeNotReady => "Read the message of the kubelet in the condition's message.",
    /// The node is low on disk space, memory or process IDs, or its network is not set up, so no new pods are scheduled on it.
    NodeUnderPressure => "Free the resource that the message names, or give the machine more of it.",
    /// The kubelet reports the node as Ready, but the pod of the network plugin on that node is not Ready, so other pods get no network.
    NetworkPluginNotReady => "Wait if the node has just started. Otherwise, read the log of the pod that the message names, and correct the plugin's settings.",
    /// The API of the child cluster is unreachable, so the state of its nodes is unknown.
    ChildClusterUnreachable => "Check that the control plane machine is running. In the meantime, the operator deletes and replaces nothing.",
    /// The control plane is not initialized yet.
    NotInitialized => "Wait. The DevMachine of the control plane shows the progress.",
    /// The number of control plane nodes differs from the spec.
    ScalingControlPlane => "Wait. Control plane nodes are added and removed one at a time, and only while all others are Ready.",
    /// etcd does not respond, or would lose its quorum without the machine.
    EtcdUnavailable => "Start the control plane machines that the message names. If their data is lost, follow the message of the Ready condition of the DevCluster.",
    /// At least half of the etcd members are down, so the cluster's API is unavailable.
    EtcdQuorumLost => "Start the control plane machines that the message names. If they cannot come back, set spec.controlPlane.recoverFrom to one of the remaining machines.",
    /// etcd is being rebuilt from the machine in `spec.controlPlane.recoverFrom`.
    RecoveringEtcd => "Wait. The other control plane machines are powered off, and are replaced when the cluster's API works again.",
    /// etcd cannot be rebuilt from the machine in `spec.controlPlane.recoverFrom`.
    EtcdRecoveryFailed => "Follow the message. The disks of the other control plane machines are unchanged.",
    /// A Secret with keys of an initialized cluster does not exist or is unreadable.
    ClusterKeysMissing => "Restore the Secret from a backup or from the control plane machine, or delete the DevCluster and create it again.",
    /// The control plane is initialized.
    Initialized => "Nothing to do.",
    /// The API server responds, and the control plane's nodes are Ready.
    ControlPlaneAvailable => "Nothing to do.",
    /// A control plane machine was created before `preKubeadmCommands` or `postKubeadmCommands` changed.
    ControlPlaneOutdated => "Nothing to do if only workers need the change. Otherwise, with at least three control plane nodes, delete one outdated DevMachine at a time; the operator replaces it.",
    /// A cluster of `spec.network.peers` does not exist, does not list this cluster as a peer, or is on another host.
    PeerUnavailable => "List each cluster in spec.network.peers of the other. Both must be on the same host, and that host must have spec.connectsPeers set.",
    /// Some workers are not Ready.
    WorkersNotReady => "Check the DevMachines that the message names.",
    /// All workers are Ready.
    AllWorkersReady => "Nothing to do.",
    /// The cluster has no `NodePool`.
    NoWorkers => "Nothing to do, or create a NodePool.",
    /// Cluster DNS is available.
    DNSAvailable => "Nothing to do.",
    /// Cluster DNS is not available.
    DNSUnavailable => "Check the Deployment coredns in the child cluster. It needs a node that accepts its pods.",
    /// A patch makes kubeadm skip CoreDNS, so it is unknown whether the cluster has DNS.
    UserManagedDNS => "Install a DNS server at the tenth address of the Service range.",
    /// The pod network, `Bridge` or `Flannel`, does not enforce network policies.
    BridgeDoesNotEnforce => "If you need network policies, add `kube-network-policies` to `spec.addons`, or create a cluster with another `cni.type`.",
    /// `NetworkPolicy` objects exist, but the pod network, `Bridge` or `Flannel`, does not enforce them.
    NetworkPoliciesNotEnforced => "If you need the network policies that the message names, add `kube-network-policies` to `spec.addons`, or create a cluster with another `cni.type`.",
    /// The pod network enforces network policies.
    PluginEnforces => "Nothing to do.",
    /// The cluster has objects that cannot work, for example because a controller or an add-on is missing.
    WorkloadsNotSupported => "Follow the advice that the message has for each object. `kubectl seedbed check` lists all of them at once.",
    /// A volume of the add-on `seedbed-csi` cannot be created, attached, expanded, copied or deleted.
    VolumeOperationFailed => "Follow the advice that the message has for each object. The operator retries automatically.",
    /// The API server cannot fetch the signing keys of an OIDC issuer, so it rejects the issuer's tokens.
    IssuerUnavailable => "Start the issuer, or correct its entry in spec.apiServer.oidc. The API server retries automatically.",
    /// The user installed the CNI plugin, so it is unknown whether it enforces network policies.
    UserManagedCNI => "Read the documentation of the plugin that you installed.",
    /// The machines are virtual machines, each with its own kernel.
    VirtualMachines => "Nothing to do.",
    /// The machines are containers that share the host's kernel.
    SharedKernel => "Nothing to do for trials and CI. Use a HypervisorHost with domainType kvm to test kernel modules, kernel parameters or kernel failures, or to isolate tenants.",
    /// All add-ons are installed, and their pods are Ready.
    AddonsInstalled => "Nothing to do.",
    /// Pods of an installed add-on are not Ready.
    AddonNotReady => "Check the pods of the workload that the message names, in the child cluster.",
    /// Add-ons are being installed, updated or removed.
    InstallingAddons => "If the message names a command, run it. Otherwise wait, and if it takes long, read the log of the Job that the message names.",
    /// Helm failed to install or remove an add-on.
    AddonFailed => "Read the log of the Job that the message names. Correct the add-on in spec.addons, or delete the Job to try again.",
    /// Machines are being replaced or updated because their template changed.
    RollingOut => "Wait. The message shows the progress.",
    /// The machine is drained and restarted, because `cpus` or `memory` of its pool changed.
    Resizing => "Wait. The machine keeps its disks.",
    /// The operator would have to delete a machine that holds a bound node-local volume.
    LocalVolumesProtected => "Move the data and delete the claims that the message names, or revert the change. To discard the data, delete the DevMachine, or set localVolumePolicy to Delete.",
    /// Machines are being created or deleted to reach the desired number.
    Scaling => "Wait. The message shows the progress.",
    /// The upgrade is planned, and the preflight checks found no errors.
    PreflightPassed => "Read the steps in status.steps and the warnings in status.findings.",
    /// The preflight checks found errors, which stop the upgrade.
    PreflightFailed => "Follow the findings with severity Error in status.findings. The checks are repeated automatically.",
    /// Some preflight checks could not run.
    PreflightUnknown => "Follow the findings with severity Unknown in status.findings. The checks are repeated automatically.",
    /// Another upgrade of the cluster is in progress.
    Queued => "Wait for the upgrade that the message names, or cancel it.",
    /// A step of the upgrade is running.
    Upgrading => "Wait. The message names the step. To roll back, set spec.cancel to true while status.rollbackPossible is Yes.",
    /// The new control plane is being monitored.
    Soaking => "Wait. The message says until when. To roll back, set spec.cancel to true.",
    /// The upgrade waits for its approval before `Commit`.
    WaitingForApproval => "Set the field that the message names to approve the upgrade. To roll back, set spec.cancel to true.",
    /// A step of the upgrade failed and is retried.
    StepFailed => "Wait for the next attempt. If it fails too, correct the cause. The message contains the last lines of the log.",
    /// The eviction of pods from a node is blocked.
    DrainBlocked => "Relax the PodDisruptionBudget that the message names, or delete the pod.",
    /// The upgrade is being rolled back.
    RollingBack => "Wait. The message contains the cause and the step.",
    /// The rollback of a step failed and is retried.
    RollbackFailed => "Wait for the next attempt. If it fails too, correct the cause. The message contains the last lines of the log and what the step does.",
    /// The cluster runs the new version.
    Upgraded => "Nothing to do.",
    /// The upgrade failed before `Commit` and is rolled back. The cluster runs the old version.
    RolledBack => "Correct the cause in the message, then create another ClusterUpgrade.",
    /// The upgrade failed after `Commit`, and the etcd backup from before the upgrade was restored. Writes since
    /// then are lost. Despite the name, no `ClusterSnapshot` is involved.
    RestoredFromSnapshot => "Repeat the writes since the time in the message. Correct the cause, then create another ClusterUpgrade.",
    /// The upgrade was canceled and is rolled back. The cluster runs the old version.
    Cancelled => "Nothing to do. You can delete the ClusterUpgrade.",
    /// The upgrade can be rolled back completely.
    RollbackPossible => "Nothing to do. To roll back, set spec.cancel to true.",
    /// The upgrade can no longer be rolled back.
    RollbackImpossible => "Nothing to do. The upgrade continues until it is complete. If it cannot complete, spec.onFailureAfterCommit: RestoreSnapshot restores the old version, and all writes since the start of the upgrade are lost.",
    /// An upgrade of the cluster is in progress or about to start. No machines are created or replaced in the
    /// meantime.
    UpgradeInProgress => "Wait for the ClusterUpgrade that the message names.",
    /// The cluster runs a newer version than `spec.version`.
    NewerThanSpec => "Set spec.version to the version that the cluster runs.",
    /// The upgrade to the version or the settings of the spec failed.
    UpgradeFailed => "Correct what the ClusterUpgrade in the message reports, then delete it to retry. Or revert the edit of the spec.",
    /// The user canceled the upgrade to `spec.version`. The cluster runs the old version.
    UpgradeCancelled => "Revert spec.version to keep the old version. Or delete the ClusterUpgrade that the message names to retry.",
    /// No upgrade path leads to `spec.version`.
    NoUpgradePath => "Follow the message, or revert spec.version.",
    /// The status or a stored object has a value or a format that only a newer version of the operator knows. The operator
    /// does not change the affected object.
    OperatorOutdated => "Install the version of the operator that was installed before, or a newer one.",
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}
