{{- include "ottla.prepare" . -}}
{{- if .Values.reconciler.enabled -}}
{{- $reconciler := .Values.reconciler -}}
{{- $name := printf "%s-reconciler" (include "ottla.fullname" .) -}}
{{- $namespace := include "ottla.namespace" . -}}
{{- $watched := default $namespace $reconciler.watchedNamespace -}}
{{- $cluster := include "ottla.reconciledCluster" . -}}
{{- $selector := merge (dict "app.kubernetes.io/component" "reconciler") (include "ottla.selector" . | fromYaml) -}}
apiVersion: v1
kind: ServiceAccount
{{ include "ottla.metadata" (dict "root" . "name" $name "component" "reconciler") }}
{{- range $target := list $namespace $watched | uniq }}
{{- $roleName := ternary $name (printf "%s-%s" $name $namespace) (eq $target $namespace) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
{{ include "ottla.metadata" (dict "root" $ "name" $roleName "component" "reconciler" "namespace" $target) }}
rules:
  {{- if eq $target $watched }}
  - { apiGroups: [kafka.strimzi.io], resources: [kafkatopics], verbs: [list, watch, patch] }
  - { apiGroups: [kafka.strimzi.io], resources: [kafkausers], verbs: [get, list, watch] }
  - { apiGroups: [kafka.strimzi.io], resources: [kafkatopics/status, kafkausers/status], verbs: [patch] }
  - { apiGroups: [""], resources: [secrets], verbs: [get, create, patch, delete] }
  {{- else }}
  - { apiGroups: [""], resources: [secrets], verbs: [create] }
  - { apiGroups: [""], resources: [secrets], resourceNames: [{{ $cluster }}-clients-ca, {{ $cluster }}-clients-ca-cert], verbs: [get] }
  {{- end }}
  {{- if eq $target $namespace }}
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [{{ $cluster }}-reconciled-users{{ if ne $watched $namespace }}-{{ $watched }}{{ end }}], verbs: [get, patch] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
{{ include "ottla.metadata" (dict "root" $ "name" $roleName "component" "reconciler" "namespace" $target) }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $roleName }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ $namespace }} }
{{- end }}
{{- if and (ne $watched $namespace) $reconciler.createRole }}
{{- $roleName := printf "ottla-reconciler.%s.%s" $namespace (include "ottla.fullname" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $roleName }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [namespaces], resourceNames: [{{ quote $watched }}], verbs: [get] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $roleName }}
  labels:
    {{- include "ottla.labels" . | nindent 4 }}
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ quote $roleName }} }
subjects:
  - { kind: ServiceAccount, name: {{ $name }}, namespace: {{ $namespace }} }
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
{{ include "ottla.metadata" (dict "root" . "name" $name "component" "reconciler") }}
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector:
    matchLabels:
      {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (dict (printf "%s-client" (include "ottla.fullname" .)) "true") $selector $reconciler.podLabels .Values.commonLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/users" (.Values.sasl | toJson | sha256sum)) $reconciler.podAnnotations | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      enableServiceLinks: false
      {{- with include "ottla.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" }}
      {{- with get $reconciler $key }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" .Values.podSecurityContext) | nindent 8 }}
      {{- end }}
      containers:
        - name: reconciler
          image: {{ include "ottla.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: {{ include "ottla.fullname" . }}:{{ int .Values.service.ports.client }}
            {{- with include "ottla.clientEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          command:
            - /bin/sh
            - -ec
            - |
              {{- with include "ottla.clientSetup" . }}
              rm -f /tmp/client.properties
              {{- . | nindent 14 }}
              {{- end }}
              exec ottla kubernetes reconcile "$@"
            - sh
          args:
            {{- include "ottla.reconcilerArguments" . | nindent 12 }}
          resources:
            {{- include "ottla.resources" (dict "resources" $reconciler.resources "defaultLimit" "32Mi") | nindent 12 }}
          {{- if .Values.containerSecurityContext.enabled }}
          securityContext:
            {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- with include "ottla.certificateMount" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- with include "ottla.certificateVolume" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
{{- end }}
