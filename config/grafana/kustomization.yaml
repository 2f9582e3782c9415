# Creates a ConfigMap with the dashboards. Grafana's dashboard sidecar finds it by its label.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: seedbed-system
configMapGenerator:
  - name: seedbed-dashboard
    files: [seedbed.json, cluster.json, operator.json]
generatorOptions:
  disableNameSuffixHash: true
  labels: {grafana_dashboard: "1"}
