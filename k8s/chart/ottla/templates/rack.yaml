{{- include "ottla.prepare" . -}}
{{- if and .Values.rack.enabled .Values.rack.createRole -}}
{{- $name := printf "ottla-rack.%s.%s" (include "ottla.namespace" .) (include "ottla.fullname" .) -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [nodes], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $name }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $name }} }
subjects:
  - { kind: ServiceAccount, name: {{ include "ottla.serviceAccount" . }}, namespace: {{ include "ottla.namespace" . }} }
{{- end }}
