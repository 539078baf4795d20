{{/* Helpers for releases with more than one broker. */}}

{{/* Non-empty if the release has more than one broker. */}}
{{- define "ottla.isMultiBroker" -}}
{{- if gt (int .Values.replicaCount) 1 }}yes{{ end -}}
{{- end }}

{{/* The controller port. The default covers upgrades that reuse the values of an older chart, which lack it. */}}
{{- define "ottla.controllerPort" -}}
{{- dig "controller" "containerPort" 9093 .Values.listeners | int -}}
{{- end }}

{{/* The stable DNS name of a pod. Takes a dict: root, pod. */}}
{{- define "ottla.podHost" -}}
{{ .pod }}.{{ include "ottla.headless" .root }}.{{ include "ottla.namespace" .root }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* The value of controller.quorum.voters, in which each broker also finds its own node ID: the pod's ordinal plus 1. */}}
{{- define "ottla.voters" -}}
{{- $voters := list -}}
{{- range $ordinal := until (int .Values.replicaCount) -}}
  {{- $host := include "ottla.podHost" (dict "root" $ "pod" (printf "%s-%d" (include "ottla.fullname" $) $ordinal)) -}}
  {{- $voters = append $voters (printf "%d@%s:%s" (add1 $ordinal) $host (include "ottla.controllerPort" $)) -}}
{{- end -}}
{{ join "," $voters }}
{{- end }}

{{/* One broker's advertised listeners for port-forwarding and external clients. Takes a dict: root, ordinal. */}}
{{- define "ottla.externalAdvertisedListeners" -}}
{{- $listeners := list -}}
{{- if include "ottla.hasLocalListener" .root -}}
  {{- $listeners = append $listeners (printf "LOCAL://localhost:%d" (add (int .root.Values.listeners.local.containerPort) .ordinal)) -}}
{{- end -}}
{{- if .root.Values.externalAccess.enabled -}}
  {{- $listeners = append $listeners (printf "EXTERNAL://%s" (include "ottla.externalAddress" .)) -}}
{{- end -}}
{{ join "," $listeners }}
{{- end }}

{{/* A script that selects the advertised listeners by pod ordinal, because all pods of a StatefulSet share one spec. */}}
{{- define "ottla.advertiseScript" -}}
case ${POD_NAME##*-} in
{{- range $ordinal := until (int .Values.replicaCount) }}
{{ $ordinal }}) told={{ include "ottla.externalAdvertisedListeners" (dict "root" $ "ordinal" $ordinal) }} ;;
{{- end }}
esac
export KAFKA_ADVERTISED_LISTENERS="$KAFKA_ADVERTISED_LISTENERS,$told"
exec "$@"
{{- end }}

{{/* The broker count of the installed release. Empty for a new release, or when rendering without a cluster. */}}
{{- define "ottla.installedBrokerCount" -}}
{{- $set := lookup "apps/v1" "StatefulSet" (include "ottla.namespace" .) (include "ottla.fullname" .) -}}
{{- if $set -}}
  {{- $count := 1 -}}
  {{- range $container := dig "spec" "template" "spec" "containers" list $set -}}
    {{- range $variable := $container.env -}}
      {{- if eq $variable.name "KAFKA_CONTROLLER_QUORUM_VOTERS" -}}
        {{- $count = splitList "," $variable.value | len -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{ $count }}
{{- end -}}
{{- end }}

{{/* A JSON list of problems with replicaCount and with values that are invalid for more than one broker. */}}
{{- define "ottla.problems.cluster" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- $count := int $values.replicaCount -}}
{{- $installed := include "ottla.installedBrokerCount" . -}}
{{- if lt $count 1 -}}
  {{- $problems = append $problems (printf "replicaCount: must be at least 1, got %v; set 1 or 3, and use kubectl scale to stop brokers" $values.replicaCount) -}}
{{- else if eq (mod $count 2) 0 -}}
  {{- $problems = append $problems (printf "replicaCount: must be odd; %d brokers tolerate no more failures than %d, because the quorum needs a majority; set %d or %d" $count (sub $count 1) (sub $count 1) (add1 $count)) -}}
{{- else if and $installed (ne $installed (toString $count)) -}}
  {{- $remedy := printf "set it back to %s" $installed -}}
  {{- if eq $installed "1" -}}
    {{- $remedy = printf "run helm uninstall, which keeps the volume, then helm install with replicaCount=%d" $count -}}
  {{- end -}}
  {{- $problems = append $problems (printf "replicaCount: cannot change from %s to %d in a running release; %s" $installed $count $remedy) -}}
{{- end -}}
{{- if include "ottla.isMultiBroker" . -}}
  {{- range $group := list "config" "extraConfigYaml" "overrideConfiguration" -}}
    {{- range $key := list "node.id" "broker.id" "controller.quorum.voters" "controller.quorum.bootstrap.servers" -}}
      {{- if hasKey (get $values $group) $key -}}
        {{- $problems = append $problems (printf "%s.%s: the chart derives node IDs and voters from replicaCount; remove this setting" $group $key) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
  {{- if $values.persistence.existingClaim -}}
    {{- $problems = append $problems (printf "persistence.existingClaim: %d brokers cannot share one volume; remove this value, and to use existing PVCs, name them data-%s-0 and so on" $count (include "ottla.fullname" .)) -}}
  {{- end -}}
  {{- if ne $values.podManagementPolicy "Parallel" -}}
    {{- $problems = append $problems (printf "podManagementPolicy: %s would deadlock, because the first broker is not ready until a majority is running; set it to Parallel" $values.podManagementPolicy) -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
