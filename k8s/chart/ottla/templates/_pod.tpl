{{/* Builds the parts of the broker's pod spec. */}}

{{/* The pod's scheduling, runtime and DNS settings, omitting empty ones. */}}
{{- define "ottla.placement" -}}
{{- $settings := dict "nodeSelector" .Values.nodeSelector "tolerations" .Values.tolerations
  "topologySpreadConstraints" .Values.topologySpreadConstraints "priorityClassName" .Values.priorityClassName
  "schedulerName" .Values.schedulerName "runtimeClassName" .Values.runtimeClassName "hostAliases" .Values.hostAliases
  "dnsPolicy" .Values.dnsPolicy "dnsConfig" .Values.dnsConfig "affinity" (include "ottla.affinity" . | fromYaml) -}}
{{- $nonEmpty := dict -}}
{{- range $name, $value := $settings }}{{- if $value }}{{- $_ := set $nonEmpty $name $value }}{{- end }}{{- end -}}
{{- if $nonEmpty }}{{ toYaml $nonEmpty }}{{ end -}}
{{- end }}

{{- define "ottla.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ottla.podSelector" . | fromYaml)) -}}
{{- if .Values.affinity -}}
{{ toYaml .Values.affinity }}
{{- else if eq .Values.podAntiAffinityPreset "hard" -}}
podAntiAffinity:
  requiredDuringSchedulingIgnoredDuringExecution:
    {{- list $term | toYaml | nindent 4 }}
{{- else if eq .Values.podAntiAffinityPreset "soft" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    {{- list (dict "weight" 1 "podAffinityTerm" $term) | toYaml | nindent 4 }}
{{- end -}}
{{- end }}

{{/* The broker container, except for its name. */}}
{{- define "ottla.container" -}}
image: {{ include "ottla.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
command:
  {{- if and (include "ottla.isMultiBroker" .) (not .Values.existingConfigmap) (include "ottla.externalAdvertisedListeners" (dict "root" . "ordinal" 0)) }}
  - /bin/sh
  - -ec
  - |
    {{- include "ottla.advertiseScript" . | nindent 4 }}
  - sh
  {{- end }}
  {{- if .Values.command }}
  {{- toYaml .Values.command | nindent 2 }}
  {{- else }}
  - ottla
  - broker
  - --config
  - /etc/ottla/server.properties
  {{- end }}
{{- with .Values.args }}
args:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if or .Values.extraEnvVars (not .Values.existingConfigmap) (include "ottla.isMultiBroker" .) (include "ottla.securityEnv" . | trim) }}
env:
  {{- if include "ottla.isMultiBroker" . }}
  - name: KAFKA_CONTROLLER_QUORUM_VOTERS
    value: {{ include "ottla.voters" . }}
  - name: POD_NAME
    valueFrom: { fieldRef: { fieldPath: metadata.name } }
  {{- with include "ottla.clusterSecretRef" . | fromJson }}
  - name: OTTLA_CLUSTER_SECRET
    valueFrom: { secretKeyRef: { name: {{ .name }}, key: {{ .key }} } }
  {{- end }}
  {{- end }}
  {{- if not .Values.existingConfigmap }}
  {{- if and .Values.externalAccess.enabled (contains "$(HOST_IP)" (include "ottla.externalAddress" (dict "root" . "ordinal" 0))) }}
  - name: HOST_IP
    valueFrom: { fieldRef: { fieldPath: status.hostIP } }
  {{- end }}
  {{- if not (include "ottla.hasCustomAdvertisedListeners" .) }}
  - name: KAFKA_ADVERTISED_LISTENERS
    value: {{ include "ottla.advertisedListeners" . }}
  {{- end }}
  {{- end }}
  {{- with include "ottla.securityEnv" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with .Values.extraEnvVars }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret }}
envFrom:
  {{- with .Values.extraEnvVarsCM }}
  - configMapRef: { name: {{ . }} }
  {{- end }}
  {{- with .Values.extraEnvVarsSecret }}
  - secretRef: { name: {{ . }} }
  {{- end }}
{{- end }}
ports:
  - { name: tcp-client, containerPort: {{ int .Values.listeners.client.containerPort }} }
  {{- if include "ottla.isMultiBroker" . }}
  - { name: tcp-controller, containerPort: {{ include "ottla.controllerPort" . }} }
  {{- end }}
  {{- if .Values.externalAccess.enabled }}
  - { name: tcp-external, containerPort: {{ int .Values.listeners.external.containerPort }} }
  {{- end }}
  - { name: http, containerPort: {{ int .Values.http.containerPort }} }
  - { name: registry, containerPort: {{ int .Values.registry.containerPort }} }
{{- include "ottla.probe" (dict "name" "startupProbe" "custom" .Values.customStartupProbe "probe" .Values.startupProbe "path" "/livez") }}
{{- include "ottla.probe" (dict "name" "livenessProbe" "custom" .Values.customLivenessProbe "probe" .Values.livenessProbe "path" "/livez") }}
{{- include "ottla.probe" (dict "name" "readinessProbe" "custom" .Values.customReadinessProbe "probe" .Values.readinessProbe "path" "/readyz") }}
{{- with include "ottla.lifecycle" . | fromYaml }}
lifecycle:
  {{- toYaml . | nindent 2 }}
{{- end }}
resources:
  {{- toYaml .Values.resources | nindent 2 }}
{{- if .Values.containerSecurityContext.enabled }}
securityContext:
  {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 2 }}
{{- end }}
volumeMounts:
  - { name: data, mountPath: /var/lib/kafka/data }
  - { name: config, mountPath: /etc/ottla, readOnly: true }
  - { name: tmp, mountPath: /tmp }
  {{- with include "ottla.certificateMount" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Lifecycle hooks. Services drop a terminating pod only after a delay, and a client routed to a stopped broker hangs
until its timeout. With more than one broker, preStop therefore keeps the broker serving until the Services have dropped it. */}}
{{- define "ottla.lifecycle" -}}
{{- $hooks := deepCopy .Values.lifecycleHooks -}}
{{- if and (include "ottla.isMultiBroker" .) (not (hasKey $hooks "preStop")) -}}
  {{- $command := list "sleep" "3" -}}
  {{- if ne (include "ottla.guardSeconds" .) "0" -}}
    {{- $command = list "/bin/sh" "-c" (include "ottla.guardScript" .) -}}
  {{- end -}}
  {{- $_ := set $hooks "preStop" (dict "exec" (dict "command" $command)) -}}
{{- end -}}
{{- with $hooks }}{{ toYaml . }}{{ end -}}
{{- end }}

{{- define "ottla.probe" -}}
{{- if .custom }}
{{ .name }}:
  {{- toYaml .custom | nindent 2 }}
{{- else if .probe.enabled }}
{{ .name }}:
  httpGet: { path: {{ .path }}, port: http }
  {{- range $name, $value := omit .probe "enabled" }}
  {{ $name }}: {{ int $value }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The volume claim template. It has the labels that users select PVCs by, but none that an upgrade would change. */}}
{{- define "ottla.volumeClaimTemplate" -}}
{{- $class := default .Values.global.storageClass .Values.persistence.storageClass | default .Values.global.defaultStorageClass -}}
- apiVersion: v1
  kind: PersistentVolumeClaim
  metadata:
    name: data
    labels:
      {{- merge (include "ottla.podSelector" . | fromYaml) .Values.persistence.labels | toYaml | nindent 6 }}
    {{- with .Values.persistence.annotations }}
    annotations:
      {{- toYaml . | nindent 6 }}
    {{- end }}
  spec:
    accessModes:
      {{- toYaml .Values.persistence.accessModes | nindent 6 }}
    resources:
      requests:
        storage: {{ .Values.persistence.size }}
    {{- if eq (toString $class) "-" }}
    storageClassName: ""
    {{- else if $class }}
    storageClassName: {{ $class }}
    {{- end }}
    {{- with .Values.persistence.selector }}
    selector:
      {{- toYaml . | nindent 6 }}
    {{- end }}
{{- end }}
