{{/* Builds the parts of a pool's pod spec. */}}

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
{{- /* A dedicated controller may share a node with a broker. */ -}}
{{- $peers := include (ternary "ottla.poolSelector" "ottla.podSelector" .Values.layout.isControllerOnly) . | fromYaml -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $peers) -}}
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
  {{- with include "ottla.startScript" . }}
  - /bin/sh
  - -ec
  - |
    {{- . | nindent 4 }}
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
{{- if or .Values.extraEnvVars (not .Values.existingConfigmap) (include "ottla.hasControllerPort" .) (include "ottla.securityEnv" . | trim) .Values.bucket.encryptionSecret (include "ottla.hasRack" .) (include "ottla.mirrorSecrets" .) }}
env:
  {{- if include "ottla.hasControllerPort" . }}
  {{- include "ottla.memberEnv" . | nindent 2 }}
  {{- end }}
  {{- if not .Values.existingConfigmap }}
  {{- if and .Values.externalAccess.enabled (contains "$(HOST_IP)" (include "ottla.externalAddress" (dict "root" . "ordinal" 0))) }}
  - name: HOST_IP
    valueFrom: { fieldRef: { fieldPath: status.hostIP } }
  {{- end }}
  {{- if include "ottla.setsAdvertisedListeners" . }}
  - name: KAFKA_ADVERTISED_LISTENERS
    value: {{ include "ottla.advertisedListeners" . }}
  {{- end }}
  {{- end }}
  {{- with include "ottla.securityEnv" . | trim }}
  {{- . | nindent 2 }}
  {{- end }}
  {{- if .Values.bucket.encryptionSecret }}
  {{- /* A variable, so that `ottla backup` finds the keys too. */}}
  - { name: OTTLA_BUCKET_ENCRYPTION_KEY_FILE, value: /etc/ottla-backup/keys }
  {{- end }}
  {{- if include "ottla.hasRack" . }}
  - { name: KAFKA_CFG_BROKER_RACK_FILE, value: /etc/ottla-rack/name }
  {{- end }}
  {{- if include "ottla.mirrorSecrets" . }}
  {{- /* A variable, so that it also applies with existingConfigmap. */}}
  - { name: OTTLA_MIRROR_CONFIG_DIR, value: /etc/ottla-mirrors }
  {{- end }}
  {{- with .Values.extraEnvVars }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}
{{- if or .Values.extraEnvVarsCM .Values.extraEnvVarsSecret .Values.bucket.existingSecret }}
envFrom:
  {{- with .Values.bucket.existingSecret }}
  - secretRef: { name: {{ . }} }
  {{- end }}
  {{- with .Values.extraEnvVarsCM }}
  - configMapRef: { name: {{ . }} }
  {{- end }}
  {{- with .Values.extraEnvVarsSecret }}
  - secretRef: { name: {{ . }} }
  {{- end }}
{{- end }}
ports:
  {{- if .pool.hasBrokers }}
  - { name: tcp-client, containerPort: {{ int .Values.listeners.client.containerPort }} }
  {{- range include "ottla.extraListeners" . | fromJsonArray }}
  - { name: tcp-{{ .containerPort }}, containerPort: {{ .containerPort }} }
  {{- end }}
  {{- end }}
  {{- if include "ottla.hasControllerPort" . }}
  - { name: tcp-controller, containerPort: {{ include "ottla.controllerPort" . }} }
  {{- end }}
  {{- if .Values.externalAccess.enabled }}
  - { name: tcp-external, containerPort: {{ int .Values.listeners.external.containerPort }} }
  {{- end }}
  - { name: http, containerPort: {{ int .Values.http.containerPort }} }
  {{- if .pool.hasBrokers }}
  - { name: registry, containerPort: {{ int .Values.registry.containerPort }} }
  {{- end }}
{{- include "ottla.probe" (dict "name" "startupProbe" "custom" .Values.customStartupProbe "probe" .Values.startupProbe "path" "/livez") }}
{{- include "ottla.probe" (dict "name" "livenessProbe" "custom" .Values.customLivenessProbe "probe" .Values.livenessProbe "path" "/livez") }}
{{- include "ottla.probe" (dict "name" "readinessProbe" "custom" .Values.customReadinessProbe "probe" .Values.readinessProbe "path" "/readyz") }}
{{- with include "ottla.lifecycle" . | fromYaml }}
lifecycle:
  {{- toYaml . | nindent 2 }}
{{- end }}
resources:
  {{- include "ottla.resources" (dict "resources" .Values.resources "defaultLimit" "64Mi") | nindent 2 }}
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
  {{- if .Values.bucket.encryptionSecret }}
  - { name: backup-keys, mountPath: /etc/ottla-backup, readOnly: true }
  {{- end }}
  {{- if include "ottla.clientsCaListeners" . | fromJsonArray }}
  - { name: trust, mountPath: /etc/ottla-trust, readOnly: true }
  {{- end }}
  {{- if include "ottla.hasRack" . }}
  - { name: rack, mountPath: /etc/ottla-rack, readOnly: true }
  {{- end }}
  {{- if include "ottla.mirrorSecrets" . }}
  - { name: mirrors, mountPath: /etc/ottla-mirrors, readOnly: true }
  {{- end }}
  {{- with .Values.extraVolumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* Lifecycle hooks. Services drop a terminating pod only after a delay, and a client routed to a stopped broker hangs
until its timeout. With more than one broker, preStop therefore keeps the broker serving until the Services have dropped it. */}}
{{- define "ottla.lifecycle" -}}
{{- $hooks := deepCopy .Values.lifecycleHooks -}}
{{- if ne (include "ottla.guardSeconds" .) "0" -}}
  {{- $_ := set $hooks "preStop" (dict "exec" (dict "command" (list "/bin/sh" "-c" (include "ottla.guardScript" .)))) -}}
{{- else if and (include "ottla.isMultiNode" .) (not (hasKey $hooks "preStop")) -}}
  {{- $_ := set $hooks "preStop" (dict "exec" (dict "command" (list "sleep" "3"))) -}}
{{- end -}}
{{- with $hooks }}{{ toYaml . }}{{ end -}}
{{- end }}

{{/*
A container's resources. Kubernetes rejects a limit below the request, so the default memory limit rises to a larger request.
Takes a dict: resources, defaultLimit.
*/}}
{{- define "ottla.resources" -}}
{{- $resources := deepCopy (.resources | default dict) -}}
{{- $request := get ($resources.requests | default dict) "memory" -}}
{{- $limit := get ($resources.limits | default dict) "memory" -}}
{{- if and (eq (toString $limit) .defaultLimit) (gt (include "ottla.bytes" $request | float64) (include "ottla.bytes" $limit | float64)) -}}
  {{- $_ := set $resources.limits "memory" $request -}}
{{- end -}}
{{ toYaml $resources }}
{{- end }}

{{/* The number of bytes in a quantity such as 1.5Gi. */}}
{{- define "ottla.bytes" -}}
{{- $unit := regexFind "[kKMGT]i?$" (toString .) -}}
{{- $factors := dict "" 1 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 -}}
{{ mulf (trimSuffix $unit (toString .)) (get $factors $unit) }}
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
      {{- merge (include "ottla.statefulSetSelector" . | fromYaml) .Values.persistence.labels | toYaml | nindent 6 }}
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
