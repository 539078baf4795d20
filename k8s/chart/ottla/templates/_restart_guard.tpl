{{/*
Keeps a rollout from stopping a second broker while one is down.

Several brokers need podManagementPolicy Parallel, because none is ready before the others run. With that policy the
StatefulSet controller goes from the highest ordinal to the lowest and waits only for the pods that it has already passed.
It deletes pods instead of evicting them, so the PodDisruptionBudget does not apply either.
*/}}

{{/* Non-empty if the guard is enabled. A single pod needs it too, for its first restart after others have joined it. */}}
{{- define "ottla.hasRestartGuard" -}}
{{- if and (include "ottla.hasControllerPort" .) .Values.restartGuard.enabled }}yes{{ end -}}
{{- end }}

{{/* How long a terminating broker waits for the others; 0 without the chart's preStop hook. */}}
{{- define "ottla.guardSeconds" -}}
{{- if and (include "ottla.hasRestartGuard" .) (not (hasKey .Values.lifecycleHooks "preStop")) -}}
{{ .Values.restartGuard.maxWaitSeconds | int | max 0 }}
{{- else -}}
0
{{- end -}}
{{- end }}

{{/*
The preStop hook. A terminating broker keeps serving until /restartz answers 200, or 404 in an older image. No other answer or
error is permission, and the requests need no DNS. It does not wait if it is not running or not ready itself, as after its removal, or
if DNS keeps answering that its name does not exist, as after an uninstall. The last line gives the Services time to drop the pod.
The image's busybox crashes on wget -T, hence timeout.

Two StatefulSets roll independently, so the broker pool yields: it waits until the answer has been 200 for longer than
the other pool takes from one restart to the next.
*/}}
{{- define "ottla.guardScript" -}}
{{- $isMultiNode := include "ottla.isMultiNode" . -}}
{{- $yields := eq .pool.kind "broker" -}}
{{- $pod := ternary "$POD_NAME" (printf "%s-0" .pool.name) (ne $isMultiNode "") -}}
get() { timeout 5 wget -q -Y off -O /dev/null "http://127.0.0.1:{{ int .Values.http.containerPort }}/$1" 2>&1 && echo ' 200'; }
deadline=$(( $(date +%s) + {{ include "ottla.guardSeconds" . }} ))
calm=0 unnamed=0
while [ "$(date +%s)" -lt "$deadline" ] && [ $unnamed -lt 10 ] && ! get readyz | grep -q -e ' 503' -e refused; do
  if get restartz | grep -q -e ' 200' -e ' 404'; then calm=$(( calm + 1 )); else calm=0; fi
  if [ $calm -gt {{ ternary 10 0 $yields }} ]; then {{ ternary "exit 0" "break" $yields }}; fi
  if timeout 2 nslookup -type=a "{{ include "ottla.podHost" (dict "root" . "pod" $pod) }}" 2>&1 | grep -q NXDOMAIN; then unnamed=$(( unnamed + 1 )); else unnamed=0; fi
  sleep 1
done
{{- if $isMultiNode }}
sleep 3
{{- end }}
{{- end }}

{{/*
A JSON list with a problem if a pool's rollout would now restart a ready broker before it reaches one that is down. The reverse order
is safe, and is how a rollout that failed on its first pod is repaired.
*/}}
{{- define "ottla.problems.rollout" -}}
{{- $problems := list -}}
{{- $name := .pool.name -}}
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
        {{- $problems = list (printf "%supdateStrategy: %s is not ready, and a rolling update would restart %s first, leaving two brokers down. Repair %s first. If the repair requires this upgrade, add --set updateStrategy.type=OnDelete, delete that pod, wait until it is ready, then upgrade again with updateStrategy.type=RollingUpdate" $.pool.prefix $down $podName $down) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
