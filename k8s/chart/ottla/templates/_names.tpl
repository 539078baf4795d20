{{/* Names, labels and images. */}}

{{/* The StatefulSet's name. Truncated so that pod names and the revision label, which add suffixes, fit in 63 characters. */}}
{{- define "ottla.fullname" -}}
{{- default .Release.Name .Values.fullnameOverride | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "ottla.headless" -}}
{{ include "ottla.fullname" . }}-headless
{{- end }}

{{/* The bootstrap Service name that clients of an operator-managed cluster are already configured with. */}}
{{- define "ottla.bootstrap" -}}
{{ .Release.Name | trunc 47 | trimSuffix "-" }}-kafka-bootstrap
{{- end }}

{{- define "ottla.namespace" -}}
{{- default .Release.Namespace .Values.namespaceOverride -}}
{{- end }}

{{- define "ottla.serviceAccount" -}}
{{- if .Values.serviceAccount.create -}}
{{- default (include "ottla.fullname" .) .Values.serviceAccount.name -}}
{{- else -}}
{{- default "default" .Values.serviceAccount.name -}}
{{- end -}}
{{- end }}

{{/* Selector labels. They must not change between chart versions. */}}
{{- define "ottla.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | trunc 63 | trimSuffix "-" }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "ottla.podSelector" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/component: broker
{{- end }}

{{- define "ottla.labels" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/version: {{ default .Chart.AppVersion .Values.image.tag | trunc 63 | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The metadata block of an object. Takes a dict: root, name, component, labels, annotations, namespace. */}}
{{- define "ottla.metadata" -}}
metadata:
  name: {{ .name }}
  namespace: {{ .namespace | default (include "ottla.namespace" .root) }}
  labels:
    {{- include "ottla.labels" .root | nindent 4 }}
    {{- with .component }}
    app.kubernetes.io/component: {{ . }}
    {{- end }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- with merge (deepCopy (.annotations | default dict)) .root.Values.commonAnnotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/*
The labels and annotations of a pod that must complete, which a service mesh's sidecar would prevent. Takes a dict: root, labels,
and values, whose podLabels and podAnnotations can let the sidecar in.
*/}}
{{- define "ottla.meshlessMetadata" -}}
{{- $client := dict (printf "%s-client" (include "ottla.fullname" .root)) "true" -}}
labels:
  {{- merge $client .labels (include "ottla.selector" .root | fromYaml) (.values.podLabels | default dict) .root.Values.commonLabels (dict "sidecar.istio.io/inject" "false") | toYaml | nindent 2 }}
annotations:
  {{- merge dict (.values.podAnnotations | default dict) (.annotations | default dict) (dict "linkerd.io/inject" "disabled") | toYaml | nindent 2 }}
{{- end }}

{{- define "ottla.image" -}}
{{- $registry := default .Values.image.registry .Values.global.imageRegistry -}}
{{- with $registry }}{{ . }}/{{ end -}}
{{ .Values.image.repository }}
{{- if .Values.image.digest }}@{{ .Values.image.digest }}{{ else }}:{{ default .Chart.AppVersion .Values.image.tag }}{{ end -}}
{{- end }}

{{/* Image pull secrets, each given as a name or as {name: ...}. */}}
{{- define "ottla.pullSecrets" -}}
{{- with concat .Values.global.imagePullSecrets .Values.image.pullSecrets -}}
imagePullSecrets:
  {{- range . }}
  - name: {{ if kindIs "map" . }}{{ .name }}{{ else }}{{ . }}{{ end }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A security context without the enabled flag. On OpenShift, also omits the IDs that the platform assigns. */}}
{{- define "ottla.securityContext" -}}
{{- $context := omit .context "enabled" -}}
{{- if .root.Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- $context = omit $context "runAsUser" "runAsGroup" "fsGroup" "seLinuxOptions" -}}
{{- end -}}
{{ toYaml $context }}
{{- end }}
