{{- /* The certificate of the ACME API stays the same in updates, because users copy it into their own issuers. */}}
{{- $host := printf "pebble.%s.svc" .Release.Namespace }}
{{- $data := (lookup "v1" "Secret" .Release.Namespace "pebble").data }}
{{- if not $data }}
{{- $new := genSelfSignedCert $host (list "127.0.0.1") (list $host) 3650 }}
{{- $data = dict "tls.crt" (b64enc $new.Cert) "tls.key" (b64enc $new.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata: {name: pebble}
type: kubernetes.io/tls
data: {{ toJson $data }}
{{- if .Values.clusterIssuer }}
---
apiVersion: cert-manager.io/v1
kind: ClusterIssuer
metadata: {name: {{ quote .Values.issuerName }}}
spec:
  acme:
    server: https://{{ $host }}/dir
    caBundle: {{ get $data "tls.crt" }}
    privateKeySecretRef: {name: {{ printf "%s-account" .Values.issuerName | quote }}}
    solvers:
      - http01:
          ingress: { {{- with .Values.ingressClassName }}ingressClassName: {{ quote . }}{{ end -}} }
{{- end }}
