# Upgrades the cluster in devcluster.yaml. Watch the upgrade:
#   kubectl --context seed get clusterupgrade demo-v1.36.3 --watch
# Roll back, which is possible until the Commit step:
#   kubectl --context seed patch clusterupgrade demo-v1.36.3 --type merge --patch '{"spec": {"cancel": true}}'
apiVersion: seedbed.dev/v1alpha1
kind: ClusterUpgrade
metadata: {name: demo-v1.36.3, namespace: default}
spec:
  clusterRef: {name: demo}
  version: v1.36.3
  soak: 5m
  approval: Automatic   # Manual: wait for `approved: true` before the Commit step
