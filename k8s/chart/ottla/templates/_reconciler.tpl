{{/* The reconciler for KafkaTopic and KafkaUser, and the brokers' trust in the certificates that it issues. */}}

{{/* The value of the label strimzi.io/cluster on this release's resources. */}}
{{- define "ottla.reconciledCluster" -}}
{{ default .Release.Name .Values.reconciler.cluster }}
{{- end }}

{{/* Non-empty if the reconciler issues certificates. The clients CA cannot be added to a Java truststore, which has a password. */}}
{{- define "ottla.issuesCertificates" -}}
{{- if and .Values.reconciler.enabled (not (include "ottla.hasStorePasswords" .)) }}yes{{ end -}}
{{- end }}

{{/* The effective ssl.client.auth of an entry of ottla.clientListeners, if it has one. Takes a dict: root, listener. */}}
{{- define "ottla.clientAuth" -}}
{{- if eq .listener.protocol "SSL" -}}
{{ default .root.Values.tls.sslClientAuth .listener.sslClientAuth }}
{{- else if eq .listener.protocol "SASL_SSL" -}}
{{ .listener.sslClientAuth }}
{{- end -}}
{{- end }}

{{/* A JSON list of the names of a pool's listeners that trust the clients CA. The controller listener never does. */}}
{{- define "ottla.clientsCaListeners" -}}
{{- $names := list -}}
{{- if and .pool.hasBrokers (include "ottla.issuesCertificates" .) -}}
  {{- range include "ottla.clientListeners" . | fromJsonArray -}}
    {{- if has (include "ottla.clientAuth" (dict "root" $ "listener" .) | lower) (list "required" "requested") }}{{ $names = append $names (lower .name) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{ toJson $names }}
{{- end }}

{{/* The reconciler's arguments, one per line. */}}
{{- define "ottla.reconcilerArguments" -}}
{{- $values := .Values -}}
{{- $arguments := list (include "ottla.reconciledCluster" .) (printf "--interval-seconds=%d" (int $values.reconciler.intervalSeconds)) -}}
{{- with $values.reconciler.watchedNamespace }}{{ $arguments = append $arguments (printf "--namespace=%s" .) }}{{ end -}}
{{- if $values.reconciler.deleteTopics }}{{ $arguments = append $arguments "--delete-topics" }}{{ end -}}
{{- if include "ottla.issuesCertificates" . }}{{ $arguments = append $arguments "--issue-certificates" }}{{ end -}}
{{- $reserved := list -}}
{{- if include "ottla.hasSasl" . }}{{ $reserved = concat $values.sasl.client.users (list $values.sasl.interbroker.user $values.sasl.controller.user) }}{{ end -}}
{{- if and (include "ottla.hasTls" .) (not $values.tls.existingSecret) }}{{ $reserved = append $reserved (printf "CN=%s" (include "ottla.fullname" .)) }}{{ end -}}
{{- range $reserved }}{{ $arguments = append $arguments (printf "--reserved-user=%v" .) }}{{ end -}}
{{- $secrets := list (include "ottla.userSecret" .) (include "ottla.certificateSecret" .) (include "ottla.storeSecret" .) (include "ottla.generatedClusterSecret" .)
  $values.clusterSecret.existingSecret $values.bucket.existingSecret $values.bucket.encryptionSecret -}}
{{- range compact $secrets | uniq }}{{ $arguments = append $arguments (printf "--reserved-secret=%s" .) }}{{ end -}}
{{- range $values.reconciler.allowedSuperUsers }}{{ $arguments = append $arguments (printf "--allowed-super-user=%s" (trimPrefix "User:" (toString .))) }}{{ end -}}
{{ toYaml $arguments }}
{{- end }}

{{/* A JSON list of problems with the reconciler's values. */}}
{{- define "ottla.problems.reconciler" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- if $values.reconciler.enabled -}}
  {{- if not (regexMatch "^[a-z0-9]([-.a-z0-9]{0,61}[a-z0-9])?$" (include "ottla.reconciledCluster" .)) -}}
    {{- $problems = append $problems "reconciler.cluster: must be a name of at most 63 lowercase letters, digits, dots and hyphens" -}}
  {{- end -}}
  {{- if lt (int $values.reconciler.intervalSeconds) 1 -}}
    {{- $problems = append $problems "reconciler.intervalSeconds: must be at least 1" -}}
  {{- end -}}
  {{- $user := printf "User:%v" ($values.sasl.client.users | default list | first) -}}
  {{- $hasSasl := regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client")) -}}
  {{- if and $hasSasl $values.authorizerClassName (not (has $user (splitList ";" (toString $values.superUsers)))) -}}
    {{- $problems = append $problems (printf "superUsers: the reconciler runs as the first of sasl.client.users; add %s to this semicolon-separated list" $user) -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
