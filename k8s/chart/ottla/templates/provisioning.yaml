{{- include "ottla.prepare" . -}}
{{- if or .Values.provisioning.enabled .Values.mirrors -}}
{{- $name := include "ottla.fullname" . -}}
{{- $provisioning := .Values.provisioning -}}
{{- $topics := ternary (include "ottla.topics" .) "" (not (empty $provisioning.enabled)) -}}
{{- $bootstrap := printf "%s:%d" $name (int .Values.service.ports.client) -}}
{{- $podMetadata := include "ottla.meshlessMetadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "provisioning") "values" $provisioning) -}}
{{- if $topics -}}
apiVersion: v1
kind: ConfigMap
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-provisioning" $name) "component" "provisioning") }}
data:
  topics.yaml: |
    {{- $topics | nindent 4 }}
---
# Creates or updates provisioning.topics on each installation and upgrade. Other topics are not changed.
{{ end -}}
apiVersion: batch/v1
kind: Job
{{- if $provisioning.useHelmHooks }}
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-provisioning" $name) "component" "provisioning"
  "annotations" (dict "helm.sh/hook" "post-install,post-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded")) }}
{{- else }}
{{- /* Jobs are immutable, so the name includes a hash of what changes most often. */}}
{{- $hash := concat (list $topics .Values.layout.brokers (include "ottla.image" .) (include "ottla.clientSetup" .) $podMetadata) .Values.mirrors | toJson | sha256sum }}
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-provisioning-%s" $name (trunc 8 $hash)) "component" "provisioning") }}
{{- end }}
spec:
  backoffLimit: 5
  activeDeadlineSeconds: 900
  template:
    metadata:
      {{- $podMetadata | nindent 6 }}
    spec:
      restartPolicy: OnFailure
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with include "ottla.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- with $provisioning.nodeSelector }}
      nodeSelector:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $provisioning.tolerations }}
      tolerations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" (omit .Values.podSecurityContext "fsGroup" "fsGroupChangePolicy")) | nindent 8 }}
      {{- end }}
      containers:
        - name: provisioning
          image: {{ include "ottla.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: {{ $bootstrap }}
            {{- with include "ottla.clientEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          command:
            - /bin/sh
            - -ec
            - |
              {{- with include "ottla.clientSetup" . }}
              {{- . | nindent 14 }}
              {{- end }}
              ottla cub kafka-ready -b {{ $bootstrap }} {{ int .Values.layout.brokers }} 300
              {{- if .Values.mirrors }}
              {{- /* Mirrors come first, because they do not copy a topic that already exists here. */}}
              {{- include "ottla.mirrorScript" . | nindent 14 }}
              {{- end }}
              {{- if $topics }}
              exec ottla topic apply -f /topics/topics.yaml
              {{- end }}
          {{- if .Values.mirrors }}
            - sh
          args:
            {{- include "ottla.mirrorArgs" . | nindent 12 }}
          {{- end }}
          resources:
            {{- include "ottla.resources" (dict "resources" $provisioning.resources "defaultLimit" "64Mi") | nindent 12 }}
          {{- if .Values.containerSecurityContext.enabled }}
          securityContext:
            {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 12 }}
          {{- end }}
          volumeMounts:
            {{- if $topics }}
            - { name: topics, mountPath: /topics, readOnly: true }
            {{- end }}
            {{- if include "ottla.clientSetup" . }}
            - { name: tmp, mountPath: /tmp }
            {{- end }}
            {{- with include "ottla.certificateMount" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if $topics }}
        - name: topics
          configMap: { name: {{ $name }}-provisioning }
        {{- end }}
        {{- if include "ottla.clientSetup" . }}
        - { name: tmp, emptyDir: {} }
        {{- end }}
        {{- with include "ottla.certificateVolume" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
