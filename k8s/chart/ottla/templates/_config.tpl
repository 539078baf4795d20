{{/* Builds the broker's server.properties and advertised listeners. */}}

{{/* Formats a value as a property. Helm parses numbers as floats, which would print large ones with an exponent. */}}
{{- define "ottla.propertyValue" -}}
{{- if kindIs "float64" .value -}}
{{- /* Long.MAX_VALUE, Kafka's "unlimited", rounds up as a float and would overflow int64. */ -}}
{{- if ge .value 9223372036854775807.0 }}9223372036854775807{{ else if eq (floor .value) .value }}{{ int64 .value }}{{ else }}{{ .value }}{{ end -}}
{{- else if has (kindOf .value) (list "string" "bool" "int" "int64") -}}
{{- $text := toString .value -}}
{{- if contains "\n" $text }}{{ fail (printf "\n\n%s: a setting must be a single line; put multi-line text in extraConfig\n" .name) }}{{ end -}}
{{ $text | replace "\\" "\\\\" }}
{{- else -}}
{{- fail (printf "\n\n%s: a setting must be a string, number or boolean; with --set, escape the dots in its name, as in a\\.b=c\n" .name) -}}
{{- end -}}
{{- end }}

{{- define "ottla.properties" -}}
listeners=CLIENT://:{{ int .Values.listeners.client.containerPort }}
{{- if .Values.externalAccess.enabled }},EXTERNAL://:{{ int .Values.listeners.external.containerPort }}{{ end }}
{{- if include "ottla.hasLocalListener" . }},LOCAL://127.0.0.1:{{ int .Values.listeners.local.containerPort }}{{ end }}
{{- $protocols := list }}
{{- range $name := list "client" "external" "local" }}
{{- $protocols = append $protocols (printf "%s:%s" (upper $name) (include "ottla.protocol" (dict "root" $ "name" $name))) }}
{{- end }}
{{- $controllerProtocol := include "ottla.protocol" (dict "root" . "name" "controller") }}
{{- if ne $controllerProtocol "PLAINTEXT" }}
{{- $protocols = append $protocols (printf "CONTROLLER:%s" $controllerProtocol) }},CONTROLLER://:{{ include "ottla.controllerPort" . }}
{{- end }}
listener.security.protocol.map={{ join "," $protocols }}
{{- include "ottla.securityProperties" . }}
log.dirs=/var/lib/kafka/data
ottla.http.listener=:{{ int .Values.http.containerPort }}
ottla.registry.listener=:{{ int .Values.registry.containerPort }}
{{- with default (.Values.kraft | default dict).clusterId .Values.clusterId }}
ottla.cluster.id={{ . }}
{{- end }}
{{- range $name, $key := .Files.Get "files/broker-keys.yaml" | fromYaml }}
{{- $value := get $.Values $name }}
{{- if not (has (toString $value) (list "" "<nil>")) }}
{{ $key }}={{ include "ottla.propertyValue" (dict "name" $name "value" (ternary (trimPrefix "_" (toString $value)) $value (kindIs "string" $value))) }}
{{- end }}
{{- end }}
{{- range $group := list "config" "extraConfigYaml" "overrideConfiguration" }}
{{- range $key, $value := get $.Values $group }}
{{ $key }}={{ include "ottla.propertyValue" (dict "name" (printf "%s.%s" $group $key) "value" $value) }}
{{- end }}
{{- end }}
{{- with .Values.extraConfig }}
{{ . | trimSuffix "\n" }}
{{- end }}
{{- end }}

{{/* Non-empty if the user set advertised.listeners, which then takes precedence over the chart's value. */}}
{{- define "ottla.hasCustomAdvertisedListeners" -}}
{{- $isUserSet := regexMatch "(?m)^\\s*advertised\\.listeners" (.Values.extraConfig | default "") -}}
{{- range $group := list "config" "extraConfigYaml" "overrideConfiguration" -}}
  {{- $isUserSet = or $isUserSet (hasKey (get $.Values $group | default dict) "advertised.listeners") -}}
{{- end -}}
{{- if $isUserSet }}true{{ end -}}
{{- end }}

{{/* The pod's DNS name and, for a single broker, its external address. With more brokers, ottla.advertiseScript adds that. */}}
{{- define "ottla.advertisedListeners" -}}
{{- $isMultiBroker := include "ottla.isMultiBroker" . -}}
{{- $pod := ternary "$(POD_NAME)" (printf "%s-0" (include "ottla.fullname" .)) (ne $isMultiBroker "") -}}
CLIENT://{{ include "ottla.podHost" (dict "root" . "pod" $pod) }}:{{ int .Values.listeners.client.containerPort }}
{{- if and .Values.externalAccess.enabled (not $isMultiBroker) -}}
,EXTERNAL://{{ include "ottla.externalAddress" (dict "root" . "ordinal" 0) }}
{{- end -}}
{{- end }}

{{/* The host:port that a broker advertises to external clients. Takes a dict: root, ordinal. */}}
{{- define "ottla.externalAddress" -}}
{{- $service := .root.Values.externalAccess.service -}}
{{- if eq $service.type "NodePort" -}}
{{ default "$(HOST_IP)" $service.domain }}:{{ index $service.nodePorts .ordinal | int }}
{{- else if or $service.loadBalancerNames $service.loadBalancerIPs -}}
{{ index (default $service.loadBalancerIPs $service.loadBalancerNames) .ordinal }}:{{ int $service.ports.external }}
{{- else -}}
{{ $service.domain }}:{{ int $service.ports.external }}
{{- end -}}
{{- end }}
