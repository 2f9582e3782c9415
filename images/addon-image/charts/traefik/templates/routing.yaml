# Ingresses without a class use Traefik.
apiVersion: networking.k8s.io/v1
kind: IngressClass
metadata:
  name: traefik
  annotations: {ingressclass.kubernetes.io/is-default-class: "true"}
spec: {controller: traefik.io/ingress-controller}
---
# The certificate for Ingresses that have none. Seedbed issues and renews it.
apiVersion: traefik.io/v1alpha1
kind: TLSStore
metadata: {name: default, namespace: kube-system}
spec: {defaultCertificate: {secretName: ingress-certificate}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: GatewayClass
metadata: {name: traefik}
spec: {controllerName: traefik.io/gateway-controller}
---
# A gateway for HTTPRoutes of all namespaces.
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: traefik, namespace: {{ .Release.Namespace }}}
spec:
  gatewayClassName: traefik
  listeners:
    - {name: web, protocol: HTTP, port: 8000, allowedRoutes: {namespaces: {from: All}}}
    - name: websecure
      protocol: HTTPS
      port: 8443
      allowedRoutes: {namespaces: {from: All}}
      tls: {certificateRefs: [{name: ingress-certificate, namespace: kube-system}]}
---
apiVersion: gateway.networking.k8s.io/v1beta1
kind: ReferenceGrant
metadata: {name: ingress-certificate, namespace: kube-system}
spec:
  from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: {{ .Release.Namespace }}}]
  to: [{group: "", kind: Secret, name: ingress-certificate}]
