# What the StorageClass seedbed declares to Kubernetes' external storage tests.
StorageClass: {FromExistingClassName: seedbed}
SnapshotClass: {FromName: true}
DriverInfo:
  Name: csi.seedbed.dev
  SupportedSizeRange: {Min: 1Gi, Max: 16Gi}
  SupportedMountOption: {noatime: {}}
  SupportedFsType: {ext4: {}, xfs: {}}
  TopologyKeys: [topology.kubernetes.io/zone]
  Capabilities:
    block: true
    controllerExpansion: true
    exec: true
    fsGroup: true
    multiplePVsSameID: true
    multipods: true
    nodeExpansion: true
    offlineExpansion: true
    onlineExpansion: true
    persistence: true
    pvcDataSource: true
    readWriteOncePod: true
    snapshotDataSource: true
    topology: true
    volumeLimits: true
