{{/*
Splits the release into pools, one per StatefulSet. The controller pool always exists; the broker pool is optional.

A pool is a copy of the root context with the pool's own values merged into Values, and with its description under the key
"pool". A helper that describes a pod takes a pool in place of the root.
*/}}

{{/* A JSON list of the values that can differ between the pools. */}}
{{- define "ottla.poolKeys" -}}
{{ list "replicaCount" "resources" "persistence" "persistentVolumeClaimRetentionPolicy"
  "config" "overrideConfiguration" "extraConfigYaml" "extraConfig" "existingConfigmap"
  "extraEnvVars" "extraEnvVarsCM" "extraEnvVarsSecret" "command" "args"
  "podLabels" "podAnnotations" "nodeSelector" "tolerations" "affinity" "podAntiAffinityPreset" "topologySpreadConstraints"
  "priorityClassName" "schedulerName" "runtimeClassName" "hostAliases" "dnsPolicy" "dnsConfig"
  "terminationGracePeriodSeconds" "updateStrategy" "podManagementPolicy" "initContainers" "sidecars"
  "extraVolumes" "extraVolumeMounts" "lifecycleHooks" "podSecurityContext" "containerSecurityContext"
  "livenessProbe" "readinessProbe" "startupProbe" "customLivenessProbe" "customReadinessProbe" "customStartupProbe" | toJson }}
{{- end }}

{{/*
Stores the pools and the release's totals in Values.layout. Takes a dict: root, whose values are the controller pool's, and
shared, the pool values as they were set at the top level.
*/}}
{{- define "ottla.buildPools" -}}
{{- $root := .root -}}
{{- $values := $root.Values -}}
{{- $name := include "ottla.fullname" $root -}}
{{- $isControllerOnly := $values.controller.controllerOnly | default false -}}
{{- $controllers := int $values.replicaCount -}}
{{- $brokers := int $values.broker.replicaCount -}}
{{- $layout := dict "controllers" $controllers "nodes" (add $controllers $brokers) "poolBrokers" $brokers
  "brokers" (add (ternary 0 $controllers $isControllerOnly) $brokers) "isControllerOnly" $isControllerOnly -}}

{{- $brokerValues := deepCopy $values -}}
{{- range $key := include "ottla.poolKeys" . | fromJsonArray }}{{ $_ := unset $brokerValues $key }}{{ end -}}
{{- $_ := mergeOverwrite $brokerValues .shared (deepCopy $values.broker) -}}
{{- $_ = set $brokerValues "replicaCount" $brokers -}}
{{- $addresses := dig "broker" "service" dict $values.externalAccess -}}
{{- range $key := list "nodePorts" "loadBalancerNames" "loadBalancerIPs" -}}
  {{- if or (get $addresses $key) (not $isControllerOnly) -}}
    {{- $_ = set $brokerValues.externalAccess.service $key (get $addresses $key | default list) -}}
  {{- end -}}
{{- end -}}
{{- $controllerValues := deepCopy $values -}}
{{- if $isControllerOnly }}{{ $_ = set $controllerValues.externalAccess "enabled" false }}{{ end -}}

{{- $context := pick $root "Release" "Chart" "Files" "Capabilities" "Template" -}}
{{- $pools := list (dict "Values" $controllerValues "pool" (dict "kind" "controller" "name" $name "prefix" "" "firstId" 1
  "hasBrokers" (not $isControllerOnly) "roles" (ternary "controller" "" $isControllerOnly) "localPortOffset" 0)) -}}
{{- if gt $brokers 0 -}}
  {{- $pools = append $pools (dict "Values" $brokerValues "pool" (dict "kind" "broker" "name" (include "ottla.brokerPoolName" $root)
    "prefix" "broker." "firstId" 100 "hasBrokers" true "roles" "broker" "localPortOffset" (ternary 0 100 $isControllerOnly))) -}}
{{- end -}}
{{- range $pool := $pools -}}
  {{- range $key, $value := $context }}{{ $_ = set $pool $key $value }}{{ end -}}
  {{- $_ = set $pool.Values "layout" $layout -}}
{{- end -}}
{{- $_ = set $layout "secretRef" (include "ottla.chooseClusterSecret" (first $pools) | fromJson) -}}
{{- $_ = set $values "layout" (merge (dict "pools" $pools) $layout) -}}
{{- end }}

{{/* Truncated like ottla.fullname. */}}
{{- define "ottla.brokerPoolName" -}}
{{ include "ottla.fullname" . | trunc 43 | trimSuffix "-" }}-broker
{{- end }}

{{/* The labels that select one pool. The pods of both pools also match ottla.podSelector, which cannot change. */}}
{{- define "ottla.poolSelector" -}}
{{ include "ottla.podSelector" . }}
ottla/pool: {{ .pool.kind }}
{{- end }}

{{/* The selector of a pool's StatefulSet. That of the controller pool predates pools, and is immutable. */}}
{{- define "ottla.statefulSetSelector" -}}
{{ include (ternary "ottla.poolSelector" "ottla.podSelector" (eq .pool.kind "broker")) . }}
{{- end }}

{{/* The labels that select the pods that serve clients. Takes the root. */}}
{{- define "ottla.brokerSelector" -}}
{{- if .Values.layout.isControllerOnly -}}
{{ include "ottla.poolSelector" (last .Values.layout.pools) }}
{{- else -}}
{{ include "ottla.podSelector" . }}
{{- end -}}
{{- end }}

{{/* The name of a pod that serves clients and that no scaling deletes. */}}
{{- define "ottla.firstBrokerPod" -}}
{{ include (ternary "ottla.brokerPoolName" "ottla.fullname" .Values.layout.isControllerOnly) . }}-0
{{- end }}
