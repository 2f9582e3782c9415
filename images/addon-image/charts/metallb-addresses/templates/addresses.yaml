apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: cluster, namespace: {{ .Release.Namespace }}}
spec:
  addresses: [{{ .Values.addresses }}]
---
# The address of the cluster's ingress controller. Only a Service that requests the address gets it.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: {name: ingress, namespace: {{ .Release.Namespace }}}
spec:
  addresses: [{{ .Values.ingressAddress }}/32]
  autoAssign: false
---
# Without a selector, MetalLB announces the addresses of all pools.
apiVersion: metallb.io/v1beta1
kind: L2Advertisement
metadata: {name: cluster, namespace: {{ .Release.Namespace }}}
