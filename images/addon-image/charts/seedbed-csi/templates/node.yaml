apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: seedbed-csi
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: seedbed-csi}
  template:
    metadata:
      labels: {app.kubernetes.io/name: seedbed-csi}
    spec:
      automountServiceAccountToken: false
      # An NFS mount uses the network of the process that created it, and has to outlive this pod.
      hostNetwork: true
      priorityClassName: system-node-critical
      tolerations:
        - operator: Exists
      containers:
        - name: plugin
          image: registry.seedbed.invalid/seedbed/seedbed-csi:v1
          args: [node, $(NODE), {{ .Values.kubeletDir | quote }}]
          env:
            - name: NODE
              valueFrom:
                fieldRef: {fieldPath: spec.nodeName}
          resources:
            requests: {cpu: 10m, memory: 16Mi}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: kubelet, mountPath: {{ .Values.kubeletDir | quote }}, mountPropagation: Bidirectional}
            - {name: devices, mountPath: /dev}
      volumes:
        - name: kubelet
          hostPath: {path: {{ .Values.kubeletDir | quote }}, type: Directory}
        - name: devices
          hostPath: {path: /dev}
