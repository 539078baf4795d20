{{/* What is different when there are several brokers. */}}

{{/* Says something when there are. */}}
{{- define "ottla.several" -}}
{{- if gt (int .Values.replicaCount) 1 }}yes{{ end -}}
{{- end }}

{{/* Where brokers reach each other's controller. An upgrade may bring values of a chart that did not have it. */}}
{{- define "ottla.controllerPort" -}}
{{- dig "controller" "containerPort" 9093 .Values.listeners | int -}}
{{- end }}

{{/* The name of a pod, which outlives its address. Takes a dict: root, pod. */}}
{{- define "ottla.host" -}}
{{ .pod }}.{{ include "ottla.headless" .root }}.{{ include "ottla.namespace" .root }}.svc.{{ .root.Values.clusterDomain }}
{{- end }}

{{/* All brokers, by which each knows the others and itself: the first pod is number 1. */}}
{{- define "ottla.voters" -}}
{{- $voters := list -}}
{{- range $ordinal := until (int .Values.replicaCount) -}}
  {{- $host := include "ottla.host" (dict "root" $ "pod" (printf "%s-%d" (include "ottla.fullname" $) $ordinal)) -}}
  {{- $voters = append $voters (printf "%d@%s:%s" (add1 $ordinal) $host (include "ottla.controllerPort" $)) -}}
{{- end -}}
{{ join "," $voters }}
{{- end }}

{{/* What clients are told who come from outside to one broker, or through kubectl. Takes a dict: root, ordinal. */}}
{{- define "ottla.toldOutside" -}}
{{- $told := list -}}
{{- if include "ottla.hasLocal" .root -}}
  {{- $told = append $told (printf "LOCAL://localhost:%d" (add (int .root.Values.listeners.local.containerPort) .ordinal)) -}}
{{- end -}}
{{- if .root.Values.externalAccess.enabled -}}
  {{- $told = append $told (printf "EXTERNAL://%s" (include "ottla.outside" .)) -}}
{{- end -}}
{{ join "," $told }}
{{- end }}

{{/* Pods of one StatefulSet are all started alike, so each looks up by its number what it tells clients. */}}
{{- define "ottla.tell" -}}
case ${POD_NAME##*-} in
{{- range $ordinal := until (int .Values.replicaCount) }}
{{ $ordinal }}) told={{ include "ottla.toldOutside" (dict "root" $ "ordinal" $ordinal) }} ;;
{{- end }}
esac
export KAFKA_ADVERTISED_LISTENERS="$KAFKA_ADVERTISED_LISTENERS,$told"
exec "$@"
{{- end }}

{{/* How many brokers the release has that is upgraded, and nothing for a new one, or where no cluster can be asked. */}}
{{- define "ottla.installed" -}}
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

{{/* A JSON list of what several brokers cannot have, and of numbers that are no cluster. */}}
{{- define "ottla.disagree.cluster" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- $count := int $values.replicaCount -}}
{{- $installed := include "ottla.installed" . -}}
{{- if lt $count 1 -}}
  {{- $problems = append $problems (printf "replicaCount: must be at least 1, got %v; set 1 or 3, and use kubectl scale to stop brokers" $values.replicaCount) -}}
{{- else if eq (mod $count 2) 0 -}}
  {{- $problems = append $problems (printf "replicaCount: must be odd; %d brokers tolerate no more failures than %d, because the quorum needs a majority; set %d or %d" $count (sub $count 1) (sub $count 1) (add1 $count)) -}}
{{- else if and $installed (ne $installed (toString $count)) -}}
  {{- $cure := printf "set it back to %s" $installed -}}
  {{- if eq $installed "1" -}}
    {{- $cure = printf "run helm uninstall, which keeps the volume, then helm install with replicaCount=%d" $count -}}
  {{- end -}}
  {{- $problems = append $problems (printf "replicaCount: cannot change from %s to %d in a running release; %s" $installed $count $cure) -}}
{{- end -}}
{{- if include "ottla.several" . -}}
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
