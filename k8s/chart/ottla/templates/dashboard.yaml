{{- include "ottla.prepare" . -}}
{{- $dashboard := .Values.metrics.dashboard -}}
{{- if $dashboard.enabled -}}
# Grafana's sidecar finds this ConfigMap by its label.
apiVersion: v1
kind: ConfigMap
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-dashboard" (include "ottla.fullname" .)) "component" "metrics"
  "labels" $dashboard.labels "annotations" $dashboard.annotations "namespace" $dashboard.namespace) }}
data:
  ottla.json: {{ .Files.Get "files/dashboard.json" | fromJson | toJson | quote }}
{{- end }}
