apiVersion: v1
kind: ServiceAccount
metadata:
  name: snapshot-controller
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: seedbed:snapshot-controller
rules:
  - {apiGroups: [""], resources: [persistentvolumes, persistentvolumeclaims], verbs: [get, list, watch]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [update, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: ["*"], verbs: ["*"]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: seedbed:snapshot-controller
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "seedbed:snapshot-controller"}
subjects:
  - {kind: ServiceAccount, name: snapshot-controller, namespace: {{ .Release.Namespace | quote }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: snapshot-controller
spec:
  # One pod at a time needs no leader election, for which a restored cluster would wait.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: snapshot-controller}
  template:
    metadata:
      labels: {app.kubernetes.io/name: snapshot-controller}
    spec:
      serviceAccountName: snapshot-controller
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      containers:
        - name: controller
          image: registry.k8s.io/sig-storage/snapshot-controller:{{ .Chart.AppVersion }}
          # The operator takes no group snapshots, and their CRDs are not installed.
          args: [--feature-gates=CSIVolumeGroupSnapshot=false]
          resources:
            requests: {cpu: 10m, memory: 32Mi}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            runAsNonRoot: true
            runAsUser: 65532
            seccompProfile: {type: RuntimeDefault}
