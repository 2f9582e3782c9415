apiVersion: v2
name: snapshot-controller
description: Kubernetes' snapshot controller with its CRDs, and the VolumeSnapshotClass of seedbed-csi.
version: 1.0.0
# images/addon-installer sets the version of versions.env, and adds the CRDs.
appVersion: v0.0.0
