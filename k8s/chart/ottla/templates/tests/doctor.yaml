{{- include "ottla.prepare" . -}}
{{- $name := include "ottla.fullname" . -}}
# helm test: checks the release as a client would. The pod is kept until the next test, so that --logs can read it.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  namespace: {{ include "ottla.namespace" . }}
  {{- $labels := merge (dict "app.kubernetes.io/component" "test") (include "ottla.labels" . | fromYaml) }}
  {{- $annotations := merge (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation") .Values.commonAnnotations }}
  {{- include "ottla.meshlessMetadata" (dict "root" . "labels" $labels "annotations" $annotations "values" .Values.test) | nindent 2 }}
spec:
  restartPolicy: Never
  enableServiceLinks: false
  automountServiceAccountToken: false
  {{- with include "ottla.pullSecrets" . }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- if .Values.podSecurityContext.enabled }}
  securityContext:
    {{- include "ottla.securityContext" (dict "root" . "context" (omit .Values.podSecurityContext "fsGroup" "fsGroupChangePolicy")) | nindent 4 }}
  {{- end }}
  containers:
    - name: test
      image: {{ include "ottla.image" . | quote }}
      imagePullPolicy: {{ .Values.image.pullPolicy }}
      env:
        - name: OTTLA_BOOTSTRAP_SERVER
          value: {{ $name }}:{{ int .Values.service.ports.client }}
        {{- with include "ottla.clientEnv" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
      # ottla doctor checks each step from the bootstrap address to producing and consuming a record. The wait comes
      # first because a NetworkPolicy can take a moment to admit a new pod.
      command:
        - /bin/sh
        - -ec
        - |
          {{- with include "ottla.clientSetup" . }}
          {{- . | nindent 10 }}
          {{- end }}
          ottla cub kafka-ready -b "$OTTLA_BOOTSTRAP_SERVER" 1 20 >/dev/null 2>&1 || true
          exec ottla doctor
      {{- if include "ottla.clientSetup" . }}
      volumeMounts:
        - { name: tmp, mountPath: /tmp }
        {{- with include "ottla.certificateMount" $ | trim }}
        {{- . | nindent 8 }}
        {{- end }}
      {{- end }}
      resources:
        requests: { cpu: 50m, memory: 32Mi }
        limits: { memory: 64Mi }
      {{- if .Values.containerSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 8 }}
      {{- end }}
  {{- if include "ottla.clientSetup" . }}
  volumes:
    - { name: tmp, emptyDir: {} }
    {{- with include "ottla.certificateVolume" . | trim }}
    {{- . | nindent 4 }}
    {{- end }}
  {{- end }}
