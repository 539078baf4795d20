{{/*
The cluster secret, with which brokers authenticate each other. Brokers that restart with another value cannot rejoin, so every
rule here prefers the value that the release already has.
*/}}

{{- define "ottla.generatedClusterSecret" -}}
{{ include "ottla.fullname" . }}-cluster-secret
{{- end }}

{{/*
Non-empty if the chart generates the credentials that nodes need for each other. A single pod only needs them to grow, so it does
without if the chart is rendered offline, where they would change every time. Listing Secrets tells, and Helm is allowed to do it.
*/}}
{{- define "ottla.generatesNodeCredentials" -}}
{{- if include "ottla.isMultiNode" . }}yes{{ else if lookup "v1" "Secret" (include "ottla.namespace" .) "" }}yes{{ end -}}
{{- end }}

{{/* Non-empty if clients are authenticated, encrypted or authorized, and the controller listener is not. */}}
{{- define "ottla.needsClusterSecret" -}}
{{- $isSecured := or (include "ottla.hasSasl" .) (include "ottla.hasTls" .) (regexMatch "(?m)^\\s*authorizer\\.class\\.name *[=:] *\\S" (include "ottla.userProperties" .)) -}}
{{- if and $isSecured (eq (include "ottla.protocol" (dict "root" . "name" "controller")) "PLAINTEXT") }}yes{{ end -}}
{{- end }}

{{/* "yes" if the user set a cluster secret, "maybe" if a source that the chart cannot see may hold one, or else empty. */}}
{{- define "ottla.hasOwnClusterSecret" -}}
{{- $isSet := regexMatch "(?m)^\\s*ottla\\.cluster\\.secret" (include "ottla.userProperties" .) -}}
{{- range .Values.extraEnvVars }}{{ $isSet = or $isSet (contains "OTTLA_CLUSTER_SECRET" (toString .name)) }}{{ end -}}
{{- if $isSet }}yes{{ else if or .Values.extraEnvVarsSecret .Values.extraEnvVarsCM .Values.existingConfigmap }}maybe{{ end -}}
{{- end }}

{{/* Non-empty if the nodes are certain to check each other only by address, which admits no new node. */}}
{{- define "ottla.lacksNodeAuthentication" -}}
{{- if and (include "ottla.needsClusterSecret" .) (not (include "ottla.hasOwnClusterSecret" .)) (not .Values.layout.secretRef) }}yes{{ end -}}
{{- end }}

{{/*
The secretKeyRef of OTTLA_CLUSTER_SECRET as JSON; an empty object if the chart does not set the variable. The controller pool's
values decide for both pools, and the result is stored in Values.layout.secretRef.
*/}}
{{- define "ottla.chooseClusterSecret" -}}
{{- $values := .Values -}}
{{- $settings := $values.clusterSecret -}}
{{- $own := include "ottla.hasOwnClusterSecret" . -}}
{{- $ref := dict -}}
{{- if not (and (include "ottla.hasControllerPort" .) (dig "enabled" true $settings)) -}}
{{- else if $settings.existingSecret -}}
  {{- $ref = dict "name" $settings.existingSecret "key" "cluster-secret" -}}
{{- else if ne $own "yes" -}}
  {{- $set := lookup "apps/v1" "StatefulSet" (include "ottla.namespace" .) (include "ottla.fullname" .) -}}
  {{- range dig "spec" "template" "spec" "containers" list $set -}}
    {{- range .env -}}
      {{- if eq .name "OTTLA_CLUSTER_SECRET" }}{{ $ref = dig "valueFrom" "secretKeyRef" dict . }}{{ end -}}
    {{- end -}}
  {{- end -}}
  {{- /* In a cluster, only a broker that keeps its data can add the secret by a rolling restart. */ -}}
  {{- $canAdd := or $values.persistence.enabled (not $set) (not (include "ottla.isMultiNode" .)) -}}
  {{- if and (not $ref) (include "ottla.needsClusterSecret" .) $canAdd (not $own) -}}
    {{- /* Only the brokers know the inter-broker password, and it is the same in every rendering. */ -}}
    {{- if and $values.sasl.existingSecret (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client"))) -}}
      {{- $ref = dict "name" $values.sasl.existingSecret "key" "inter-broker-password" -}}
    {{- else if or $values.sasl.interbroker.password (include "ottla.generatesNodeCredentials" .) -}}
      {{- $ref = dict "name" (include "ottla.generatedClusterSecret" .) "key" "cluster-secret" -}}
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
