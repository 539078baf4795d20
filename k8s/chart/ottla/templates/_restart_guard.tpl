{{/*
Keeps a rollout from stopping a second broker while one is down.

Several brokers need podManagementPolicy Parallel, because none is ready before the others run. With that policy the
StatefulSet controller goes from the highest ordinal to the lowest and waits only for the pods that it has already passed.
It deletes pods instead of evicting them, so the PodDisruptionBudget does not apply either.
*/}}

{{/* Non-empty if the guard is enabled. An upgrade may reuse the values of an older chart, which lack restartGuard. */}}
{{- define "ottla.hasRestartGuard" -}}
{{- if and (include "ottla.isMultiBroker" .) (dig "enabled" true (.Values.restartGuard | default dict)) }}yes{{ end -}}
{{- end }}

{{/* How long a terminating broker waits for the others; 0 without the chart's preStop hook. */}}
{{- define "ottla.guardSeconds" -}}
{{- if and (include "ottla.hasRestartGuard" .) (not (hasKey .Values.lifecycleHooks "preStop")) -}}
{{ dig "maxWaitSeconds" 600 (.Values.restartGuard | default dict) | int | max 0 }}
{{- else -}}
0
{{- end -}}
{{- end }}

{{/*
The preStop hook. A terminating broker keeps serving until every broker is ready. It does not wait if it is not ready itself,
or if its own name no longer resolves, as after an uninstall. The last line gives the Services time to drop the pod.
The image's busybox crashes on wget -T, hence timeout.
*/}}
{{- define "ottla.guardScript" -}}
{{- $name := include "ottla.fullname" . -}}
ready() { timeout 2 wget -q -Y off -O /dev/null "http://{{ include "ottla.podHost" (dict "root" . "pod" "$1") }}:{{ int .Values.http.containerPort }}/readyz" 2>/dev/null; }
all_ready() { for pod in{{ range until (int .Values.replicaCount) }} {{ $name }}-{{ . }}{{ end }}; do ready "$pod" || return 1; done; }
deadline=$(( $(date +%s) + {{ include "ottla.guardSeconds" . }} ))
while ! all_ready && ready "$POD_NAME" && [ "$(date +%s)" -lt "$deadline" ]; do sleep 2; done
sleep 3
{{- end }}

{{/*
A JSON list with a problem if a rollout would now restart a ready broker before it reaches one that is down. The reverse order
is safe, and is how a rollout that failed on its first pod is repaired.
*/}}
{{- define "ottla.problems.rollout" -}}
{{- $problems := list -}}
{{- $name := include "ottla.fullname" . -}}
{{- $namespace := include "ottla.namespace" . -}}
{{- $count := int .Values.replicaCount -}}
{{- if and (include "ottla.hasRestartGuard" .) (ne (toString .Values.updateStrategy.type) "OnDelete") -}}
  {{- $set := lookup "apps/v1" "StatefulSet" $namespace $name -}}
  {{- if $set -}}
    {{- $partition := dig "partition" 0 (.Values.updateStrategy.rollingUpdate | default dict) | int -}}
    {{- $down := "" -}}
    {{- range $ordinal := until $count -}}
      {{- $podName := printf "%s-%d" $name $ordinal -}}
      {{- $pod := lookup "v1" "Pod" $namespace $podName -}}
      {{- $isReady := false -}}
      {{- range dig "status" "conditions" list $pod -}}
        {{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end -}}
      {{- end -}}
      {{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) -}}
        {{- $down = $podName -}}
      {{- else if and $down (ge $ordinal $partition) -}}
        {{- $problems = list (printf "updateStrategy: %s is not ready, and a rolling update would restart %s first, leaving two brokers down. Repair %s first. If the repair requires this upgrade, add --set updateStrategy.type=OnDelete, delete that pod, wait until it is ready, then upgrade again with updateStrategy.type=RollingUpdate" $down $podName $down) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
