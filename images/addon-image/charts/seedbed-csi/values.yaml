# Whether the StorageClass seedbed is the default class. The installer turns this off if the cluster has another.
defaultClass: true
# The directory of the kubelet, if --root-dir changes it.
kubeletDir: /var/lib/kubelet
