# Health checks for Argo CD. Add this folder to `components` of the kustomization that contains your ConfigMap argocd-cm.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
# A generator can merge into argocd-cm only if it knows its namespace, which Argo CD's install.yaml leaves out and other bases set. So the
# script is copied from a ConfigMap that is not part of the result.
configMapGenerator:
  - name: seedbed-health
    files: [script=health.lua]
    options:
      annotations: {config.kubernetes.io/local-config: "true"}
replacements:
  - source: {kind: ConfigMap, name: seedbed-health, fieldPath: data.script}
    targets:
      - select: {kind: ConfigMap, name: argocd-cm}
        options: {create: true}
        fieldPaths:
          - data.[resource.customizations.health.seedbed.dev_DevCluster]
          - data.[resource.customizations.health.seedbed.dev_NodePool]
          - data.[resource.customizations.health.seedbed.dev_ClusterUpgrade]
          - data.[resource.customizations.health.seedbed.dev_ClusterSnapshot]
          - data.[resource.customizations.health.seedbed.dev_ClusterRestore]
          - data.[resource.customizations.health.seedbed.dev_ClusterPool]
          - data.[resource.customizations.health.seedbed.dev_ClusterClaim]
          - data.[resource.customizations.health.seedbed.dev_DevMachine]
          - data.[resource.customizations.health.seedbed.dev_HypervisorHost]
          - data.[resource.customizations.health.seedbed.dev_KubernetesRelease]
