{{/* The members of the cluster, and how they find each other. */}}

{{/* Non-empty if the release has more than one pod. */}}
{{- define "ottla.isMultiNode" -}}
{{- if gt (int .Values.layout.nodes) 1 }}yes{{ end -}}
{{- end }}

{{/*
Non-empty if the chart configures the pods as cluster members. A single pod is configured that way too, because new pods must
join it before the StatefulSet restarts it. The exception is a single pod whose own settings would conflict with the chart's.
*/}}
{{- define "ottla.hasControllerPort" -}}
{{- $ports := list .Values.listeners.client .Values.http .Values.registry -}}
{{- if .Values.externalAccess.enabled }}{{ $ports = append $ports .Values.listeners.external }}{{ end -}}
{{- $conflicts := include "ottla.ownNodeSettings" . | fromJsonArray -}}
{{- range $ports }}{{ $conflicts = or $conflicts (eq (int .containerPort) (include "ottla.controllerPort" $ | int)) }}{{ end -}}
{{- range .Values.extraEnvVars -}}
  {{- $conflicts = or $conflicts (regexMatch "^KAFKA_(CFG_)?(NODE_ID|BROKER_ID|CONTROLLER_QUORUM_(VOTERS|BOOTSTRAP|AUTO))" (toString .name)) -}}
{{- end -}}
{{- $conflicts = or $conflicts (regexMatch "(?m)^\\s*(node\\.id|broker\\.id|controller\\.quorum\\.(voters|bootstrap|auto))" (.Values.extraConfig | default "")) -}}
{{- if or (include "ottla.isMultiNode" .) (not $conflicts) }}yes{{ end -}}
{{- end }}

{{/* A JSON list of the user's settings that the chart sets for a cluster member, each with the name of its map. */}}
{{- define "ottla.ownNodeSettings" -}}
{{- $keys := list "node.id" "broker.id" "controller.quorum.voters" "controller.quorum.bootstrap.servers"
  "controller.quorum.auto.join.enable" "ottla.rejoin.after.removal" -}}
{{- if .Values.layout.poolBrokers }}{{ $keys = append $keys "process.roles" }}{{ end -}}
{{- $found := list -}}
{{- range $group := list "config" "extraConfigYaml" "overrideConfiguration" -}}
  {{- range $key := $keys -}}
    {{- if hasKey (get $.Values $group | default dict) $key }}{{ $found = append $found (printf "%s.%s" $group $key) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{ toJson $found }}
{{- end }}

{{/* The controller port. The default covers upgrades that reuse the values of an older chart, which lack it. */}}
{{- define "ottla.controllerPort" -}}
{{- dig "controller" "containerPort" 9093 .Values.listeners | int -}}
{{- end }}

{{/* The stable DNS name of a pod. Takes a dict: root, pod. */}}
{{- define "ottla.podHost" -}}
{{ .pod }}.{{ include "ottla.headless" .root }}.{{ include "ottla.namespace" .root }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The value of controller.quorum.voters, in which each controller also finds its own node ID: the pod's ordinal plus 1. */}}
{{- define "ottla.voters" -}}
{{- $voters := list -}}
{{- range $ordinal := until (int .Values.layout.controllers) -}}
  {{- $host := include "ottla.podHost" (dict "root" $ "pod" (printf "%s-%d" (include "ottla.fullname" $) $ordinal)) -}}
  {{- $voters = append $voters (printf "%d@%s:%s" (add1 $ordinal) $host (include "ottla.controllerPort" $)) -}}
{{- end -}}
{{ join "," $voters }}
{{- end }}

{{/*
A script that sets what depends on the pod's ordinal, because all pods of a StatefulSet share one spec. Empty if nothing does.
It does not depend on the pool's size, so that scaling the broker pool restarts no pod.
*/}}
{{- define "ottla.startScript" -}}
{{- $lines := list -}}
{{- if eq .pool.kind "broker" -}}
  {{- $lines = append $lines (printf "export KAFKA_NODE_ID=$(( ordinal + %d ))" .pool.firstId) -}}
{{- end -}}
{{- if and (include "ottla.isMultiNode" .) (include "ottla.setsAdvertisedListeners" .) -}}
  {{- if include "ottla.hasLocalListener" . -}}
    {{- $port := add (int .Values.listeners.local.containerPort) .pool.localPortOffset -}}
    {{- $lines = append $lines (printf "KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,LOCAL://localhost:$(( ordinal + %d ))" $port) -}}
  {{- end -}}
  {{- if .Values.externalAccess.enabled -}}
    {{- $lines = append $lines "case $ordinal in" -}}
    {{- range $ordinal := until (include "ottla.externalAddressCount" . | int) -}}
      {{- $lines = append $lines (printf "%d) external=%s ;;" $ordinal (include "ottla.externalAddress" (dict "root" $ "ordinal" $ordinal))) -}}
    {{- end -}}
    {{- $lines = concat $lines (list "esac" "KAFKA_ADVERTISED_LISTENERS=$KAFKA_ADVERTISED_LISTENERS,EXTERNAL://$external") -}}
  {{- end -}}
{{- end -}}
{{- with $lines -}}
ordinal=${POD_NAME##*-}
{{ join "\n" . }}
exec "$@"
{{- end -}}
{{- end }}

{{/* The environment that makes a pod a cluster member. */}}
{{- define "ottla.memberEnv" -}}
- name: KAFKA_CONTROLLER_QUORUM_VOTERS
  value: {{ include "ottla.voters" . }}
- name: KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE
  value: "true"
{{- /* A pod that returns after a scale-down finds its old volume. */}}
- name: OTTLA_REJOIN_AFTER_REMOVAL
  value: "true"
{{- with .pool.roles }}
- name: KAFKA_PROCESS_ROLES
  value: {{ . }}
{{- end }}
{{- if include "ottla.isMultiNode" . }}
- name: POD_NAME
  valueFrom: { fieldRef: { fieldPath: metadata.name } }
{{- end }}
{{- with .Values.layout.secretRef }}
- name: OTTLA_CLUSTER_SECRET
  valueFrom: { secretKeyRef: { name: {{ .name }}, key: {{ .key }}{{ include "ottla.optionalIfSingle" $ }} } }
{{- end }}
{{- end }}

{{/* Lets a single pod start with a Secret that lacks the keys which only a cluster needs. */}}
{{- define "ottla.optionalIfSingle" -}}
{{- if not (include "ottla.isMultiNode" .) }}, optional: true{{ end -}}
{{- end }}

{{/* A JSON list of problems with the replica counts. */}}
{{- define "ottla.problems.cluster" -}}
{{- $problems := list -}}
{{- $layout := .Values.layout -}}
{{- $count := int $layout.controllers -}}
{{- if lt $count 1 -}}
  {{- $problems = append $problems (printf "replicaCount: must be at least 1, got %v; set 1 or 3, and use kubectl scale to stop brokers" .Values.replicaCount) -}}
{{- else if gt $count 99 -}}
  {{- $problems = append $problems "replicaCount: node IDs from 100 belong to the broker pool; set 3 or 5, and add brokers with broker.replicaCount" -}}
{{- else if eq (mod $count 2) 0 -}}
  {{- $problems = append $problems (printf "replicaCount: must be odd; %d brokers tolerate no more failures than %d, because the quorum needs a majority; set %d or %d" $count (sub $count 1) (sub $count 1) (add1 $count)) -}}
{{- end -}}
{{- if ne (dig "minId" 100 .Values.broker | int) 100 -}}
  {{- $problems = append $problems "broker.minId: the node IDs of the broker pool start at 100; remove this value" -}}
{{- end -}}
{{- if lt (int $layout.poolBrokers) 0 -}}
  {{- $problems = append $problems (printf "broker.replicaCount: must be at least 0, got %d" $layout.poolBrokers) -}}
{{- else if and $layout.isControllerOnly (not $layout.poolBrokers) -}}
  {{- $problems = append $problems "broker.replicaCount: with controller.controllerOnly, no other pod serves clients; set at least 1" -}}
{{- else if and $layout.poolBrokers (eq (include "ottla.brokerPoolName" .) (include "ottla.fullname" .)) -}}
  {{- $problems = append $problems "fullnameOverride: both pools would have the same name; set a shorter one" -}}
{{- else if and $layout.poolBrokers (include "ottla.lacksNodeAuthentication" .) -}}
  {{- $problems = append $problems "clusterSecret: a secured cluster admits the broker pool only with a cluster secret; set clusterSecret.enabled=true or clusterSecret.existingSecret" -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}

{{/* A JSON list of problems with a pool's values. */}}
{{- define "ottla.problems.pool" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- $prefix := .pool.prefix -}}
{{- $count := int $values.replicaCount -}}
{{- if and $values.existingConfigmap (or $values.config $values.overrideConfiguration $values.extraConfigYaml $values.extraConfig) -}}
  {{- $problems = append $problems (printf "%sexistingConfigmap: cannot be combined with config, overrideConfiguration, extraConfigYaml or extraConfig; remove either it or them" $prefix) -}}
{{- end -}}
{{- if and $values.existingConfigmap $values.externalAccess.enabled -}}
  {{- $problems = append $problems (printf "%sexistingConfigmap: cannot be combined with externalAccess, which has to add a listener; use config and extraConfig instead" $prefix) -}}
{{- end -}}
{{- if and $values.persistence.existingClaim (not $values.persistence.enabled) -}}
  {{- $problems = append $problems (printf "%spersistence.existingClaim: requires persistence.enabled=true" $prefix) -}}
{{- end -}}
{{- if not (has $values.podAntiAffinityPreset (list "" "soft" "hard")) -}}
  {{- $problems = append $problems (printf "%spodAntiAffinityPreset: %s is not valid; use soft, hard or an empty string" $prefix $values.podAntiAffinityPreset) -}}
{{- end -}}
{{- if include "ottla.isMultiNode" . -}}
  {{- range include "ottla.ownNodeSettings" . | fromJsonArray -}}
    {{- $problems = append $problems (printf "%s%s: the chart derives node IDs and voters from replicaCount; remove this setting" $prefix .) -}}
  {{- end -}}
  {{- $isInherited := and $prefix (not (dig "persistence" "existingClaim" "" $values.broker)) -}}
  {{- if and $values.persistence.existingClaim (or (gt $count 1) $isInherited) -}}
    {{- $problems = append $problems (printf "%spersistence.existingClaim: %d brokers cannot share one volume; remove this value, and to use existing PVCs, name them data-%s-0 and so on" $prefix $values.layout.nodes .pool.name) -}}
  {{- end -}}
  {{- if and (gt $count 1) (not $prefix) (ne $values.podManagementPolicy "Parallel") -}}
    {{- $problems = append $problems (printf "podManagementPolicy: %s would deadlock, because the first broker is not ready until a majority is running; set it to Parallel" $values.podManagementPolicy) -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
