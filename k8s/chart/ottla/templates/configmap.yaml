{{- include "ottla.prepare" . -}}
{{- range .Values.layout.pools }}
{{- if not .Values.existingConfigmap }}
---
apiVersion: v1
kind: ConfigMap
{{ include "ottla.metadata" (dict "root" . "name" .pool.name "component" "broker") }}
data:
  server.properties: |
    {{- include "ottla.properties" . | nindent 4 }}
{{- end }}
{{- end }}
