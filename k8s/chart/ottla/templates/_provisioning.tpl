{{/* Topics that are there from the start, and what has to be right about them. */}}

{{/* Replicas of a topic that does not say. One is what a single broker can have, not what somebody wants who has three. */}}
{{- define "ottla.replicas" -}}
{{- $wanted := int .Values.provisioning.replicationFactor -}}
{{- ternary (min 3 (int .Values.replicaCount)) $wanted (eq $wanted 1) -}}
{{- end }}

{{/* As `ottla topic apply` reads them. */}}
{{- define "ottla.topics" -}}
{{- $provisioning := .Values.provisioning -}}
topics:
{{- range $topic := $provisioning.topics }}
  - name: {{ $topic.name | quote }}
    partitions: {{ default $provisioning.numPartitions $topic.partitions | int }}
    replicas: {{ default (include "ottla.replicas" $) $topic.replicationFactor | int }}
    {{- with $topic.config }}
    config:
      {{- range $key, $value := . }}
      {{ $key }}: {{ include "ottla.scalar" (dict "name" (printf "provisioning.topics.config.%s" $key) "value" $value) | quote }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}

{{/* A JSON list of what is wrong with them. */}}
{{- define "ottla.disagree.provisioning" -}}
{{- $problems := list -}}
{{- $provisioning := .Values.provisioning -}}
{{- $known := list "name" "partitions" "replicationFactor" "config" -}}
{{- if and $provisioning.enabled (not $provisioning.topics) -}}
  {{- $problems = append $problems "provisioning.topics: the list is empty; add topics, or set provisioning.enabled=false" -}}
{{- end -}}
{{- range $topic := $provisioning.topics -}}
  {{- if not (kindIs "map" $topic) -}}
    {{- $problems = append $problems (printf "provisioning.topics: got %s, expected a map such as {name: orders}" (toJson $topic)) -}}
  {{- else if not $topic.name -}}
    {{- $problems = append $problems (printf "provisioning.topics: %s has no name" (toJson $topic)) -}}
  {{- else -}}
    {{- range $key := keys $topic | sortAlpha -}}
      {{- if not (has $key $known) -}}
        {{- $problems = append $problems (printf "provisioning.topics: unknown key %s in topic %s; valid keys: %s" $key $topic.name (join ", " $known)) -}}
      {{- end -}}
    {{- end -}}
    {{- $replicas := default (include "ottla.replicas" $) $topic.replicationFactor | int -}}
    {{- $count := int $.Values.replicaCount -}}
    {{- if gt $replicas $count -}}
      {{- $brokers := ternary "broker" "brokers" (eq $count 1) -}}
      {{- $problems = append $problems (printf "provisioning.topics: %s cannot have %d replicas on %d %s; set replicationFactor to %d" $topic.name $replicas $count $brokers $count) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
