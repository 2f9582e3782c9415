apiVersion: v1
kind: ServiceAccount
metadata: {name: pebble}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: pebble}
rules:
  - {apiGroups: [""], resources: [configmaps], resourceNames: [acme-ca], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: pebble}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: pebble}
subjects: [{kind: ServiceAccount, name: pebble, namespace: {{ quote .Release.Namespace }}}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: seedbed-acme}
rules:
  - {apiGroups: [apiextensions.k8s.io], resources: [customresourcedefinitions], resourceNames: [issuers.cert-manager.io], verbs: [get]}
  - {apiGroups: [cert-manager.io], resources: [issuers, clusterissuers], verbs: [list]}
  - {apiGroups: [cert-manager.io], resources: [issuers/status, clusterissuers/status], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: seedbed-acme}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: seedbed-acme}
subjects: [{kind: ServiceAccount, name: pebble, namespace: {{ quote .Release.Namespace }}}]
