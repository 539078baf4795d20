{{/*
The cluster secret, with which brokers authenticate each other. Brokers that restart with another value cannot rejoin, so every
rule here prefers the value that the release already has.
*/}}

{{- define "ottla.generatedClusterSecret" -}}
{{ include "ottla.fullname" . }}-cluster-secret
{{- end }}

{{/* The secretKeyRef of OTTLA_CLUSTER_SECRET as JSON; an empty object if the chart does not set the variable. */}}
{{- define "ottla.clusterSecretRef" -}}
{{- $values := .Values -}}
{{- /* An upgrade may reuse the values of an older chart, which lack clusterSecret. */ -}}
{{- $settings := $values.clusterSecret | default dict -}}
{{- $properties := include "ottla.properties" . -}}
{{- $isUserSet := regexMatch "(?m)^\\s*ottla\\.cluster\\.secret" $properties -}}
{{- range $values.extraEnvVars }}{{ $isUserSet = or $isUserSet (contains "OTTLA_CLUSTER_SECRET" (toString .name)) }}{{ end -}}
{{- $ref := dict -}}
{{- if not (and (include "ottla.isMultiBroker" .) (dig "enabled" true $settings)) -}}
{{- else if $settings.existingSecret -}}
  {{- $ref = dict "name" $settings.existingSecret "key" "cluster-secret" -}}
{{- else if not $isUserSet -}}
  {{- $set := lookup "apps/v1" "StatefulSet" (include "ottla.namespace" .) (include "ottla.fullname" .) -}}
  {{- range dig "spec" "template" "spec" "containers" list $set -}}
    {{- range .env -}}
      {{- if eq .name "OTTLA_CLUSTER_SECRET" }}{{ $ref = dig "valueFrom" "secretKeyRef" dict . }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- $isSecured := or (include "ottla.hasSasl" .) (include "ottla.hasTls" .) (regexMatch "(?m)^\\s*authorizer\\.class\\.name *[=:] *\\S" $properties) -}}
  {{- $isControllerPlaintext := eq (include "ottla.protocol" (dict "root" . "name" "controller")) "PLAINTEXT" -}}
  {{- /* These sources may hold a secret that the chart cannot see and would override. */ -}}
  {{- $mayBeUserSet := or $values.extraEnvVarsSecret $values.extraEnvVarsCM $values.existingConfigmap -}}
  {{- /* Only a broker that keeps its data can add the secret by a rolling restart. */ -}}
  {{- $canAdd := or $values.persistence.enabled (not $set) -}}
  {{- if and (not $ref) $isSecured $isControllerPlaintext $canAdd (not $mayBeUserSet) -}}
    {{- $ref = dict "name" (include "ottla.generatedClusterSecret" .) "key" "cluster-secret" -}}
    {{- /* Only the brokers know the inter-broker password, and it is the same in every rendering. */ -}}
    {{- if and $values.sasl.existingSecret (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client"))) -}}
      {{- $ref = dict "name" $values.sasl.existingSecret "key" "inter-broker-password" -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $ref }}
{{- end }}

{{/* The generated secret, in base64. A given inter-broker password makes it reproducible for tools that cannot look it up. */}}
{{- define "ottla.clusterSecretData" -}}
{{- $installed := lookup "v1" "Secret" (include "ottla.namespace" .) (include "ottla.generatedClusterSecret" .) -}}
{{- $new := randAlphaNum 48 -}}
{{- with .Values.sasl.interbroker.password }}{{ $new = printf "ottla.cluster.secret:%s" . | sha256sum }}{{ end -}}
{{ dig "data" "cluster-secret" "" $installed | default (b64enc $new) }}
{{- end }}
