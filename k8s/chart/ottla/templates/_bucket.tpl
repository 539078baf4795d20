{{/* Configures the bucket, backup and restore. Every node gets the same settings, including dedicated controllers. */}}

{{/* The broker settings, each on a new line. */}}
{{- define "ottla.bucketProperties" -}}
{{- with .Values.bucket.url }}
ottla.bucket={{ include "ottla.propertyValue" (dict "name" "bucket.url" "value" .) }}
ottla.backup.interval.ms={{ mulf $.Values.backup.intervalSeconds 1000 | int64 }}
ottla.backup.retention.ms={{ mulf $.Values.backup.retentionDays 86400000 | int64 }}
{{- end }}
{{- with .Values.restore.bucketUrl }}
ottla.restore.bucket={{ include "ottla.propertyValue" (dict "name" "restore.bucketUrl" "value" .) }}
{{- end }}
{{- with .Values.restore.from }}
ottla.restore={{ . }}
{{- with $.Values.restore.generation }}
ottla.restore.generation={{ include "ottla.propertyValue" (dict "name" "restore.generation" "value" .) }}
{{- end }}
{{- if $.Values.restore.skipDamaged }}
ottla.restore.skip.damaged=true
{{- end }}
{{- end }}
{{- end }}

{{/* Egress rules for the bucket and its credentials. A NetworkPolicy cannot name a host, so the default opens ports. */}}
{{- define "ottla.bucketEgress" -}}
{{- if .Values.networkPolicy.bucketEgress -}}
{{ toYaml .Values.networkPolicy.bucketEgress }}
{{- else -}}
{{- $rules := list -}}
{{- range list .Values.bucket.url .Values.restore.bucketUrl -}}
  {{- $rules = append $rules (include "ottla.urlEgress" (dict "Values" $.Values "url" .)) -}}
{{- end -}}
{{ $rules | compact | uniq | join "\n" }}
{{- end -}}
{{- end }}

{{/* The default egress rules for one bucket. Takes a dict: Values, url. */}}
{{- define "ottla.urlEgress" -}}
{{- $url := .url -}}
{{- if regexMatch "^(s3|gs|az)://" $url -}}
{{- $origin := lower $url | replace "%3a" ":" | replace "%2f" "/" | regexFind "[?&]endpoint=https?://[^/&]+" -}}
{{- $port := regexFind ":[0-9]+$" $origin | trimPrefix ":" | default (ternary "80" "443" (contains "http://" $origin)) -}}
# The bucket and the cloud's token service.
- ports:
    {{- range list "443" $port | uniq }}
    - { port: {{ . }}, protocol: TCP }
    {{- end }}
{{- if regexMatch "[?&]credentials=instance" $url }}
# The instance metadata service, and GKE's metadata server.
- to:
    - ipBlock: { cidr: 169.254.169.254/32 }
    - ipBlock: { cidr: 169.254.169.252/32 }
  ports:
    - { port: 80, protocol: TCP }
    - { port: 988, protocol: TCP }
{{- else if and (hasPrefix "s3://" $url) (not .Values.bucket.existingSecret) }}
# The EKS Pod Identity agent.
- to:
    - ipBlock: { cidr: 169.254.170.23/32 }
  ports:
    - { port: 80, protocol: TCP }
{{- end }}
{{- end -}}
{{- end }}

{{/* A JSON list of a pool's problems with bucket and backup. None quotes a URL, which may contain a secret by mistake. */}}
{{- define "ottla.problems.bucket" -}}
{{- $problems := list -}}
{{- $option := "((endpoint|region|timeout[.]ms)=[^&@#]+|credentials=instance)" -}}
{{- if not (or .Values.bucket.url .Values.restore.bucketUrl) -}}
  {{- if or .Values.restore.from .Values.bucket.encryptionSecret (ne (float64 .Values.backup.intervalSeconds) 60.0) (ne (float64 .Values.backup.retentionDays) 7.0) -}}
    {{- $problems = append $problems "bucket.url: backup and restore require a bucket; set it, for example to s3://BUCKET/PREFIX" -}}
  {{- end -}}
{{- end -}}
{{- range $name, $url := dict "bucket.url" .Values.bucket.url "restore.bucketUrl" .Values.restore.bucketUrl -}}
  {{- if not $url -}}
  {{- else if not (regexMatch (printf "^((s3|gs|az)://[\\w.-]+(/[^?@#]*)?|file:///[^?#]+)([?]%s(&%s)*)?$" $option $option) $url) -}}
    {{- $problems = append $problems (printf "%s: invalid URL; use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///PATH with the options endpoint, region, timeout.ms and credentials=instance, and put keys in bucket.existingSecret" $name) -}}
  {{- else if $.Values.existingConfigmap -}}
    {{- $problems = append $problems (printf "%sexistingConfigmap: cannot be combined with %s; set ottla.%s in the ConfigMap instead" $.pool.prefix $name (ternary "bucket" "restore.bucket" (eq $name "bucket.url"))) -}}
  {{- else if hasPrefix "file://" $url -}}
    {{- $isMounted := false -}}
    {{- range $.Values.extraVolumeMounts -}}
      {{- if hasPrefix (printf "file://%s/" (toString .mountPath | trimSuffix "/")) (printf "%s/" (splitList "?" $url | first)) }}{{ $isMounted = true }}{{ end -}}
    {{- end -}}
    {{- if not $isMounted -}}
      {{- $problems = append $problems (printf "%sextraVolumeMounts: no volume contains the directory in %s; mount one that all pods share" $.pool.prefix $name) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $name := list "intervalSeconds" "retentionDays" -}}
  {{- if le (get $.Values.backup $name | float64) 0.0 -}}
    {{- $problems = append $problems (printf "backup.%s: must be greater than 0" $name) -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}

{{/* A JSON list of a pool's problems with restore. Its pods must start together and may stay unready for hours. */}}
{{- define "ottla.problems.restore" -}}
{{- $problems := list -}}
{{- $restore := .Values.restore -}}
{{- if $restore.from -}}
  {{- if not (regexMatch "^(latest|\\d{4}-\\d\\d-\\d\\d[Tt ]\\d\\d:\\d\\d:\\d\\d([.]\\d+)?([Zz]|[+-]\\d\\d:\\d\\d))$" $restore.from) -}}
    {{- $problems = append $problems (printf "restore.from: got %s, expected latest or an RFC 3339 time such as 2026-01-31T12:00:00Z" (toJson $restore.from)) -}}
  {{- end -}}
  {{- if and (gt (int .Values.replicaCount) 1) (ne .Values.podManagementPolicy "Parallel") -}}
    {{- $problems = append $problems (printf "%spodManagementPolicy: a restore requires all pods to start together; set it to Parallel" .pool.prefix) -}}
  {{- end -}}
  {{- range $name := list "customStartupProbe" "customLivenessProbe" -}}
    {{- $probe := get $.Values $name -}}
    {{- if and $probe (not (contains "/livez" (toJson $probe))) -}}
      {{- $problems = append $problems (printf "%s%s: this probe could kill a pod during the restore; probe /livez on the port http, or remove it" $.pool.prefix $name) -}}
    {{- end -}}
  {{- end -}}
{{- else if or $restore.generation $restore.skipDamaged -}}
  {{- $problems = append $problems "restore.from: restore.generation and restore.skipDamaged require it; set it to latest or a time, or remove them" -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
