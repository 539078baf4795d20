{{/* Changes of the replica counts: the script that drains surplus pods, and the changes that are refused. */}}

{{/*
The script of the scale-down hook. It cannot know the previous counts, because a rollback runs the hook of an old revision and
some tools render the chart without a cluster. It therefore looks for surplus pods: in DNS, which has the pods that have an
address, and among the cluster's members, which include those that do not. Without any, it succeeds whatever state the cluster is in,
unless scaling down would delete volumes.
*/}}
{{- define "ottla.scaleDownScript" -}}
{{- $layout := .Values.layout -}}
{{- $mayLower := or (eq (int $layout.brokers) 1) .Values.scaleDown.lowerReplicationFactor -}}
resolves() {
  for attempt in 1 2 3 4 5; do
    case $(nslookup "$1" 2>&1) in
      *Name:*) return 0 ;;
      *NXDOMAIN* | *"No answer"*) return 1 ;;
    esac
    sleep 2
  done
  echo "cannot tell whether $1 exists, because DNS does not respond; repair DNS, or set scaleDown.enabled=false" >&2
  exit 1
}
# find_surplus STATEFULSET COUNT FIRST_ID
find_surplus() {
  for ordinal in $(echo "$members" | sed -n "s/.*\"host\": *\"$1-\([0-9]*\)[.]{{ include "ottla.headless" . }}[.].*/\1/p"); do
    if [ "$ordinal" -ge "$2" ]; then ids="$ids $(( ordinal + $3 ))"; fi
  done
  ordinal=$2
  while resolves "{{ include "ottla.podHost" (dict "root" . "pod" "$1-$ordinal") }}"; do
    ids="$ids $(( ordinal + $3 ))"
    ordinal=$(( ordinal + 1 ))
  done
}
members=$(timeout 20 ottla cluster describe -o json) || true
{{- with .Values.persistentVolumeClaimRetentionPolicy }}
{{- if and .enabled (eq (toString .whenScaled) "Delete") }}
if [ -z "$members" ] && resolves {{ include "ottla.fullname" $ }}.{{ include "ottla.namespace" $ }}.svc.{{ $.Values.clusterDomain }}; then
  echo "no broker responds, so volumes could be deleted without being drained; set persistentVolumeClaimRetentionPolicy.whenScaled=Retain for this upgrade" >&2
  exit 1
fi
{{- end }}
{{- end }}
ids=
find_surplus {{ include "ottla.fullname" . }} {{ $layout.controllers }} 1
find_surplus {{ include "ottla.brokerPoolName" . }} {{ $layout.poolBrokers }} 100
if [ -z "$ids" ]; then echo "no pods to drain"; exit 0; fi
ids=$(printf '%s\n' $ids | sort -nu | paste -sd, -)
if ottla cluster remove "$ids" --if-present{{ if $mayLower }} --lower-replication-factor{{ end }}; then exit 0; fi
# The pods stay, so they must not leave the cluster later.
ottla cluster remove "$ids" --if-present --cancel || true
echo "cannot remove the nodes $ids, so no pod is deleted; correct the cause above and upgrade again" >&2
exit 1
{{- end }}

{{/* The environment of the broker container in a pod spec, as a JSON map from name to value. */}}
{{- define "ottla.environmentOf" -}}
{{- $variables := dict -}}
{{- range dig "containers" list . -}}
  {{- if eq .name "kafka" }}{{ range .env }}{{ $_ := set $variables .name (.value | default "") }}{{ end }}{{ end -}}
{{- end -}}
{{ toJson $variables }}
{{- end }}

{{/* The installed StatefulSet of the controller pool as JSON, summarized; an empty object if there is none to look up. */}}
{{- define "ottla.installed" -}}
{{- $namespace := include "ottla.namespace" . -}}
{{- $summary := dict -}}
{{- with lookup "apps/v1" "StatefulSet" $namespace (include "ottla.fullname" .) -}}
  {{- $env := include "ottla.environmentOf" .spec.template.spec | fromJson -}}
  {{- /* The controller list gives the count even if the StatefulSet was scaled by hand. */ -}}
  {{- $controllers := get $env "KAFKA_CONTROLLER_QUORUM_VOTERS" | splitList "," | len -}}
  {{- $brokers := lookup "apps/v1" "StatefulSet" $namespace (include "ottla.brokerPoolName" $) -}}
  {{- $isOwn := eq (dig "metadata" "labels" "app.kubernetes.io/instance" "" $brokers) $.Release.Name -}}
  {{- $summary = dict "env" $env "controllers" $controllers "poolBrokers" (ternary (dig "spec" "replicas" 0 $brokers) 0 $isOwn)
    "readyReplicas" (dig "status" "readyReplicas" 0 .) -}}
{{- end -}}
{{ toJson $summary }}
{{- end }}

{{/* A JSON list of problems with changing the installed release's counts or roles. Takes the controller pool. */}}
{{- define "ottla.problems.scaling" -}}
{{- $problems := list -}}
{{- $layout := .Values.layout -}}
{{- $installed := include "ottla.installed" . | fromJson -}}
{{- if $installed -}}
  {{- $wasControllerOnly := eq (get $installed.env "KAFKA_PROCESS_ROLES") "controller" -}}
  {{- $grows := or (gt (int $layout.controllers) (int $installed.controllers)) (gt (int $layout.poolBrokers) (int $installed.poolBrokers)) -}}
  {{- $shrinks := or (lt (int $layout.controllers) (int $installed.controllers)) (lt (int $layout.poolBrokers) (int $installed.poolBrokers)) -}}
  {{- $keep := printf "upgrade with replicaCount=%d and broker.replicaCount=%d first, wait for the rollout, then change the counts" (int $installed.controllers) (int $installed.poolBrokers) -}}
  {{- if ne $wasControllerOnly $layout.isControllerOnly -}}
    {{- $problems = append $problems (printf "controller.controllerOnly: cannot change in an installed release; set it back to %t, or install a new release and copy the topics as in docs/migration.md" $wasControllerOnly) -}}
  {{- else if and (or $grows $shrinks) (not (hasKey $installed.env "OTTLA_REJOIN_AFTER_REMOVAL")) -}}
    {{- $problems = append $problems (printf "replicaCount: the installed pods cannot add or remove nodes, because they come from an older chart or have their own node settings; %s" $keep) -}}
  {{- else if $grows -}}
    {{- with include "ottla.obstacleToJoining" . }}{{ $problems = append $problems (printf "replicaCount: %s; %s" . $keep) }}{{ end -}}
    {{- if include "ottla.lacksNodeAuthentication" . -}}
      {{- $problems = append $problems (printf "clusterSecret: a secured cluster admits new nodes only with a cluster secret; set clusterSecret.enabled=true or clusterSecret.existingSecret, and %s" $keep) -}}
    {{- end -}}
  {{- end -}}
  {{- if and $shrinks (not $installed.readyReplicas) (eq (toString .Values.persistentVolumeClaimRetentionPolicy.whenScaled) "Delete") -}}
    {{- $problems = append $problems "persistentVolumeClaimRetentionPolicy.whenScaled: no pod is ready, so the volumes would be deleted without being drained; repair the cluster first, or set this value to Retain" -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}

{{/* Why the running pods would not admit new ones, if they would not. They restart only after the new pods are ready. */}}
{{- define "ottla.obstacleToJoining" -}}
{{- $namespace := include "ottla.namespace" . -}}
{{- $obstacle := "" -}}
{{- with lookup "v1" "Pod" $namespace (printf "%s-0" .pool.name) -}}
  {{- $env := include "ottla.environmentOf" (.spec | default dict) | fromJson -}}
  {{- if not (hasKey $env "OTTLA_REJOIN_AFTER_REMOVAL") -}}
    {{- $obstacle = printf "%s has not restarted with this chart yet" .metadata.name -}}
  {{- else if and $.Values.layout.secretRef (not (hasKey $env "OTTLA_CLUSTER_SECRET")) -}}
    {{- $obstacle = printf "%s does not have the cluster secret yet" .metadata.name -}}
  {{- end -}}
{{- end -}}
{{- $old := lookup "v1" "ConfigMap" $namespace .pool.name | dig "data" "server.properties" "" -}}
{{- if and $old (not .Values.existingConfigmap) -}}
  {{- $new := include "ottla.properties" . -}}
  {{- $protocols := "(?m)^listener\\.security\\.protocol\\.map=CLIENT:\\w+|,CONTROLLER:(SASL|SSL)\\w*" -}}
  {{- $superUser := printf "(?m)^super\\.users=(.*;)?User:%s(;|$)" (regexQuoteMeta (toString .Values.sasl.interbroker.user)) -}}
  {{- if ne (regexFindAll $protocols $old -1 | toJson) (regexFindAll $protocols $new -1 | toJson) -}}
    {{- $obstacle = "the running pods use other listener protocols than the new pods would" -}}
  {{- else if and (regexMatch "(?m)^authorizer\\.class\\.name=" $old) (regexMatch $superUser $new) (not (regexMatch $superUser $old)) -}}
    {{- $obstacle = "the running pods would deny replication, because their superUsers lack the inter-broker user" -}}
  {{- end -}}
{{- end -}}
{{ $obstacle }}
{{- end }}
