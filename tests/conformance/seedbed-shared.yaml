# What the StorageClass seedbed-shared declares to Kubernetes' external storage tests.
StorageClass: {FromExistingClassName: seedbed-shared}
SnapshotClass: {FromName: true}
DriverInfo:
  Name: csi.seedbed.dev
  SupportedSizeRange: {Min: 1Gi, Max: 16Gi}
  SupportedMountOption: {noatime: {}}
  RequiredAccessModes: [ReadWriteMany]
  Capabilities:
    RWX: true
    capReadOnlyMany: true
    controllerExpansion: true
    exec: true
    fsGroup: true
    multipods: true
    nodeExpansion: true
    offlineExpansion: true
    onlineExpansion: true
    persistence: true
    pvcDataSource: true
    snapshotDataSource: true
