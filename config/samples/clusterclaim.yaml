# Takes a cluster from the pool in clusterpool.yaml. Deleting the claim deletes the cluster. Wait for the claim, and print its kubeconfig:
#   kubectl --context seed wait clusterclaim/review --for=condition=Ready --timeout=10m
#   kubectl --context seed get secret review-claim-kubeconfig --output jsonpath='{.data.value}' | base64 --decode
apiVersion: seedbed.dev/v1alpha1
kind: ClusterClaim
metadata: {name: review, namespace: default}
spec:
  poolRef: {name: ci}
  lifetime: 2h   # counted from when the claim gets its cluster
