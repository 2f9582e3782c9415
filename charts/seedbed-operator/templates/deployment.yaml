apiVersion: apps/v1
kind: Deployment
metadata:
  name: seedbed-operator
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "seedbed.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      {{- include "seedbed.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "seedbed.labels" . | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      serviceAccountName: seedbed-operator
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      # The operator waits up to 20 seconds for running reconciles when it shuts down.
      terminationGracePeriodSeconds: 30
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        # Group of the files from the Secrets below.
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: "{{ required "image.repository is required: no image of the operator is published" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command: [seedbed-operator]
          args:
            - --metrics-address=0.0.0.0:8080
            - --log-format={{ .Values.log.format }}
            - --concurrency={{ .Values.concurrency }}
            - --lease-namespace={{ .Release.Namespace }}
            - --identity=$(POD_NAME)
            {{- with (.Values.argocd).namespace }}
            - --argocd-namespace={{ . }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- with .Values.log.filter }}
            - name: RUST_LOG
              value: {{ . | quote }}
            {{- end }}
          ports:
            - {name: metrics, containerPort: 8080}
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 20
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            # For temporary files, because the root file system is read-only.
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.libvirt.tlsSecret }}
            - {name: libvirt-ca, mountPath: /etc/pki/CA, readOnly: true}
            - {name: libvirt-client, mountPath: /etc/pki/libvirt, readOnly: true}
            {{- end }}
            {{- if .Values.libvirt.sshSecret }}
            - {name: ssh-key, mountPath: /etc/seedbed/ssh, readOnly: true}
            - {name: ssh-config, mountPath: /etc/ssh/ssh_config.d, readOnly: true}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {sizeLimit: 64Mi}
        {{- with .Values.libvirt.tlsSecret }}
        # libvirt's client library expects these paths: https://libvirt.org/kbase/tlscerts.html
        - name: libvirt-ca
          secret:
            secretName: {{ . }}
            defaultMode: 0440
            items:
              - {key: ca.crt, path: cacert.pem}
        - name: libvirt-client
          secret:
            secretName: {{ . }}
            defaultMode: 0440
            items:
              - {key: tls.crt, path: clientcert.pem}
              - {key: tls.key, path: private/clientkey.pem}
        {{- end }}
        {{- with .Values.libvirt.sshSecret }}
        - name: ssh-key
          secret:
            secretName: {{ . }}
            defaultMode: 0440
        - name: ssh-config
          configMap: {name: seedbed-operator-ssh}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
