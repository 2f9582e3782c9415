# For a cluster that has another default StorageClass. Of two defaults, Kubernetes takes the newer one.
persistence: {defaultClass: false}
