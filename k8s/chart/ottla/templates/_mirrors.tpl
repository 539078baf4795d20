{{/* Configures the mirrors: the provisioning Job creates them, and the brokers connect to their sources. */}}

{{/*
The Job's arguments as YAML, five for each mirror. They are not part of its script, so the shell never interprets them.
Kubernetes would expand $(NAME) in them, and turns $$ into $.
*/}}
{{- define "ottla.mirrorArgs" -}}
{{- $args := list -}}
{{- range $mirror := .Values.mirrors -}}
  {{- $args = append $args $mirror.name -}}
  {{- range $key, $default := dict "from" "" "topics" ".*" "exclude" "" "groups" ".*" -}}
    {{- $value := index $mirror $key -}}
    {{- $args = append $args (printf "--%s=%s" $key (ternary $value $default (kindIs "string" $value)) | replace "$" "$$") -}}
  {{- end -}}
{{- end -}}
{{ toYaml $args }}
{{- end }}

{{/* The Job's commands. Its deadline ends the retries. */}}
{{- define "ottla.mirrorScript" -}}
while [ $# -gt 0 ]; do
  # During an upgrade, a broker has a new Secret only after its restart.
  until ottla mirror create "$1" "$2" "$3" "$4" "$5" --update; do sleep 10; done
  shift 5
done
{{- end }}

{{/* The Secrets that a pool mounts, as the sources of a projected volume. Dedicated controllers never connect to a source. */}}
{{- define "ottla.mirrorSecrets" -}}
{{- $sources := list -}}
{{- range .Values.mirrors -}}
  {{- with .existingSecret }}{{ $sources = append $sources (dict "secret" (dict "name" .)) }}{{ end -}}
{{- end -}}
{{- if and $sources .pool.hasBrokers }}{{ uniq $sources | toYaml }}{{ end -}}
{{- end }}

{{/* The egress rule for the sources. A NetworkPolicy cannot name a host, so it opens their ports. */}}
{{- define "ottla.mirrorEgress" -}}
{{- $ports := list -}}
{{- range .Values.mirrors -}}
  {{- range splitList "," .from }}{{ $ports = append $ports (trim . | regexFind "[0-9]+$") }}{{ end -}}
{{- end -}}
{{- with uniq $ports -}}
# The mirrors' sources.
- ports:
    {{- range . }}
    - { port: {{ . }}, protocol: TCP }
    {{- end }}
{{- end -}}
{{- end }}

{{/* A JSON list of problems with the mirrors. None quotes an address, which may contain a password by mistake. */}}
{{- define "ottla.problems.mirrors" -}}
{{- $problems := list -}}
{{- $names := list -}}
{{- $validKeys := list "name" "from" "topics" "exclude" "groups" "existingSecret" -}}
{{- if gt (len .Values.mirrors) 16 -}}
  {{- $problems = append $problems "mirrors: a cluster can have at most 16 mirrors" -}}
{{- end -}}
{{- range $index, $mirror := .Values.mirrors -}}
  {{- $path := printf "mirrors[%d]" $index -}}
  {{- if not (kindIs "map" $mirror) -}}
    {{- $problems = append $problems (printf "%s: expected a map such as {name: old, from: \"kafka.example.org:9092\"}" $path) -}}
  {{- else -}}
    {{- range $key, $value := merge (dict) $mirror (dict "name" "" "from" "") -}}
      {{- $problem := "" -}}
      {{- if not (has $key $validKeys) -}}
        {{- $problem = printf "unknown key; valid keys: %s" (join ", " $validKeys) -}}
      {{- else if kindIs "string" $value -}}
        {{- $problem = include "ottla.mirrorValueProblem" (dict "key" $key "value" $value) -}}
      {{- else if not (kindIs "invalid" $value) -}}
        {{- $problem = "expected a string; quote it, or use --set-string" -}}
      {{- end -}}
      {{- with $problem }}{{ $problems = append $problems (printf "%s.%s: %s" $path $key .) }}{{ end -}}
    {{- end -}}
    {{- if and $mirror.name (has $mirror.name $names) -}}
      {{- $problems = append $problems (printf "%s.name: another mirror is named %v; rename one" $path $mirror.name) -}}
    {{- end -}}
    {{- $names = append $names $mirror.name -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}

{{/* The problem with one string of a mirror, if any. Takes a dict: key, value. */}}
{{- define "ottla.mirrorValueProblem" -}}
{{- if eq .key "name" -}}
  {{- if not (regexMatch "^\\w[\\w.-]{0,63}$" .value) -}}
    set it to at most 64 letters, digits, '.', '_' and '-', starting with neither '.' nor '-'
  {{- end -}}
{{- else if eq .key "from" -}}
  {{- $isValid := true -}}
  {{- range splitList "," .value -}}
    {{- $isAddress := regexMatch "^(\\w+://)?([\\w.-]+|\\[[0-9A-Fa-f:.]+\\]):[1-9][0-9]{0,4}$" (trim .) -}}
    {{- $isValid = and $isValid $isAddress (le (trim . | regexFind "[0-9]+$" | atoi) 65535) -}}
  {{- end -}}
  {{- if not $isValid -}}
    set it to the source's bootstrap servers, as HOST:PORT,HOST:PORT, and put credentials in existingSecret
  {{- end -}}
{{- else if eq .key "existingSecret" -}}
  {{- if not (regexMatch "^([a-z0-9]([a-z0-9.-]*[a-z0-9])?)?$" .value) -}}
    expected the name of a Secret
  {{- end -}}
{{- /* The empty alternative always matches, so only a pattern that does not compile fails. */ -}}
{{- else if not (regexMatch (printf "|%s" .value) "") -}}
  got {{ toJson .value }}, expected a regular expression such as "orders|pay.*"
{{- end -}}
{{- end }}
