apiVersion: v1
kind: ConfigMap
metadata: {name: class}
data: {default: "{{ .Values.persistence.defaultClass }}"}
---
# It exists once the hook has run.
apiVersion: v1
kind: ConfigMap
metadata:
  name: longhorn-uninstall
  annotations: {helm.sh/hook: pre-delete}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: settings.longhorn.io}
spec:
  group: longhorn.io
  scope: Namespaced
  names: {kind: Setting, plural: settings}
  versions:
    - name: v1beta2
      served: true
      storage: true
      schema:
        openAPIV3Schema: {type: object, properties: {value: {type: string}}}
