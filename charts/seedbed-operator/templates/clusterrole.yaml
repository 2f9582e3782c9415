# The operator's permissions in the seed cluster. In the clusters that it creates, the operator is an administrator by its own certificate.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: seedbed-operator
  labels:
    app.kubernetes.io/name: seedbed-operator
    app.kubernetes.io/part-of: seedbed
rules:
  # The operator uses `patch` for finalizers and annotations. It writes a spec only for the members of a ClusterPool, which it has created. RBAC
  # cannot express that: finalizers have no subresource of their own that can be written (only admission checks `/finalizers` below).
  - apiGroups: [seedbed.dev]
    resources: [devclusters, nodepools, clusterrestores]
    verbs: [get, list, watch, patch]
  # For spec.expireAfter, and for the members of a ClusterPool.
  - apiGroups: [seedbed.dev]
    resources: [devclusters]
    verbs: [create, delete]
  - apiGroups: [seedbed.dev]
    resources: [nodepools]
    verbs: [create]
  - apiGroups: [seedbed.dev]
    resources: [clusterpools]
    verbs: [get, list, watch]
  # The operator deletes a claim at the end of its lifetime.
  - apiGroups: [seedbed.dev]
    resources: [clusterclaims]
    verbs: [get, list, watch, delete]
  # The operator creates an upgrade when the version of a DevCluster changes. Users can create upgrades too.
  - apiGroups: [seedbed.dev]
    resources: [clusterupgrades]
    verbs: [get, list, watch, create, patch, delete]
  # Upgrades, restores and deletions take snapshots. The operator deletes those that have expired.
  - apiGroups: [seedbed.dev]
    resources: [clustersnapshots]
    verbs: [get, list, watch, create, patch, delete]
  # Only the operator creates and deletes machines. It patches their finalizers and annotations.
  - apiGroups: [seedbed.dev]
    resources: [devmachines]
    verbs: [get, list, watch, create, patch, delete]
  - apiGroups: [seedbed.dev]
    resources: [hypervisorhosts, kubernetesreleases]
    verbs: [get, list, watch]
  - apiGroups: [seedbed.dev]
    resources:
      - devclusters/status
      - nodepools/status
      - devmachines/status
      - hypervisorhosts/status
      - kubernetesreleases/status
      - clusterupgrades/status
      - clustersnapshots/status
      - clusterrestores/status
      - clusterpools/status
      - clusterclaims/status
    verbs: [get, update, patch]
  # The admission plugin OwnerReferencesPermissionEnforcement requires this for owner references that block the deletion of the owner.
  - apiGroups: [seedbed.dev]
    resources:
      - devclusters/finalizers
      - nodepools/finalizers
      - devmachines/finalizers
      - clusterupgrades/finalizers
      - clustersnapshots/finalizers
      - clusterrestores/finalizers
      - clusterpools/finalizers
      - clusterclaims/finalizers
    verbs: [update]
  # Keys and kubeconfigs of the clusters, and Secrets that a spec refers to for file contents. The operator reads them by name and never lists
  # or watches Secrets. RBAC cannot limit the rule to names that are not known in advance.
  - apiGroups: [""]
    resources: [secrets]
    verbs: [get, create, update, delete]
  # Allocations of the clusters and journals of upgrades. The operator lists the allocations by label to find the CIDRs that a host uses.
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [get, list, create, update, delete]
  # The UID of kube-system identifies the seed cluster. The operator stores it in the domains and networks that it creates, because several seed
  # clusters can use the same host. It reads other namespaces for the `namespaceSelector` of a host.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  - apiGroups: [events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # At its start, the operator checks that the installed definitions match its own version.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames:
      - devclusters.seedbed.dev
      - nodepools.seedbed.dev
      - devmachines.seedbed.dev
      - hypervisorhosts.seedbed.dev
      - kubernetesreleases.seedbed.dev
      - clusterupgrades.seedbed.dev
      - clustersnapshots.seedbed.dev
      - clusterrestores.seedbed.dev
      - clusterpools.seedbed.dev
      - clusterclaims.seedbed.dev
    verbs: [get]
