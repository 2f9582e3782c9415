# Health checks for Argo CD. Add this folder to `components` of the kustomization that contains your ConfigMap argocd-cm.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
configMapGenerator:
  - name: argocd-cm
    namespace: argocd
    behavior: merge
    files:
      - resource.customizations.health.seedbed.dev_DevCluster=health.lua
      - resource.customizations.health.seedbed.dev_NodePool=health.lua
      - resource.customizations.health.seedbed.dev_ClusterUpgrade=health.lua
      - resource.customizations.health.seedbed.dev_ClusterSnapshot=health.lua
      - resource.customizations.health.seedbed.dev_ClusterRestore=health.lua
      - resource.customizations.health.seedbed.dev_DevMachine=health.lua
      - resource.customizations.health.seedbed.dev_HypervisorHost=health.lua
      - resource.customizations.health.seedbed.dev_KubernetesRelease=health.lua
generatorOptions:
  disableNameSuffixHash: true
