{{/* Builds and validates the list of provisioned topics. */}}

{{/* The default replication factor. The value 1 only suits a single broker, so it is raised to the broker count, up to 3. */}}
{{- define "ottla.defaultReplicationFactor" -}}
{{- $configured := int .Values.provisioning.replicationFactor -}}
{{- ternary (min 3 (int .Values.layout.brokers)) $configured (eq $configured 1) -}}
{{- end }}

{{/* The topics file for `ottla topic apply`. */}}
{{- define "ottla.topics" -}}
{{- $provisioning := .Values.provisioning -}}
topics:
{{- range $topic := $provisioning.topics }}
  - name: {{ $topic.name | quote }}
    partitions: {{ default $provisioning.numPartitions $topic.partitions | int }}
    replicas: {{ default (include "ottla.defaultReplicationFactor" $) $topic.replicationFactor | int }}
    {{- with $topic.config }}
    config:
      {{- range $key, $value := . }}
      {{ $key }}: {{ include "ottla.propertyValue" (dict "name" (printf "provisioning.topics.config.%s" $key) "value" $value) | quote }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}

{{/* A JSON list of problems with the provisioning values. */}}
{{- define "ottla.problems.provisioning" -}}
{{- $problems := list -}}
{{- $provisioning := .Values.provisioning -}}
{{- $validKeys := list "name" "partitions" "replicationFactor" "config" -}}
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
      {{- if not (has $key $validKeys) -}}
        {{- $problems = append $problems (printf "provisioning.topics: unknown key %s in topic %s; valid keys: %s" $key $topic.name (join ", " $validKeys)) -}}
      {{- end -}}
    {{- end -}}
    {{- $replicas := default (include "ottla.defaultReplicationFactor" $) $topic.replicationFactor | int -}}
    {{- $count := int $.Values.layout.brokers -}}
    {{- if gt $replicas $count -}}
      {{- $brokers := ternary "broker" "brokers" (eq $count 1) -}}
      {{- $problems = append $problems (printf "provisioning.topics: %s cannot have %d replicas on %d %s; set replicationFactor to %d" $topic.name $replicas $count $brokers $count) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
