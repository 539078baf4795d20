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

{{/* The server.properties of a pool. */}}
{{- define "ottla.properties" -}}
{{- $listeners := list -}}
{{- if .pool.hasBrokers -}}
  {{- $listeners = append $listeners (printf "CLIENT://:%d" (int .Values.listeners.client.containerPort)) -}}
  {{- if .Values.externalAccess.enabled }}{{ $listeners = append $listeners (printf "EXTERNAL://:%d" (int .Values.listeners.external.containerPort)) }}{{ end -}}
  {{- if include "ottla.hasLocalListener" . }}{{ $listeners = append $listeners (printf "LOCAL://127.0.0.1:%d" (int .Values.listeners.local.containerPort)) }}{{ end -}}
{{- end -}}
{{- $protocols := list }}
{{- range $name := list "client" "external" "local" }}
{{- $protocols = append $protocols (printf "%s:%s" (upper $name) (include "ottla.protocol" (dict "root" $ "name" $name))) }}
{{- end }}
{{- range ternary (include "ottla.extraListeners" . | fromJsonArray) list .pool.hasBrokers }}
{{- $listeners = append $listeners (printf "%s://:%s" .name .containerPort) }}
{{- $protocols = append $protocols (printf "%s:%s" .name .protocol) }}
{{- end }}
{{- $controllerProtocol := include "ottla.protocol" (dict "root" . "name" "controller") }}
{{- if or (ne $controllerProtocol "PLAINTEXT") .pool.roles }}
{{- $protocols = append $protocols (printf "CONTROLLER:%s" $controllerProtocol) }}
{{- $listeners = append $listeners (printf "CONTROLLER://:%s" (include "ottla.controllerPort" .)) }}
{{- end -}}
listeners={{ join "," $listeners }}
listener.security.protocol.map={{ join "," $protocols }}
{{- include "ottla.securityProperties" . }}
log.dirs=/var/lib/kafka/data
ottla.http.listener=:{{ int .Values.http.containerPort }}
{{- if .pool.hasBrokers }}
{{- /* Workers that reach the brokers without TLS have no CA for the registry either. */}}
{{- $isClearText := and .Values.kafkaConnect.enabled (include "ottla.hasTls" .) (eq (include "ottla.protocol" (dict "root" . "name" "client")) "SASL_PLAINTEXT") }}
ottla.registry.listener={{ if $isClearText }}http://{{ end }}:{{ int .Values.registry.containerPort }}
{{- if .Values.kafkaConnect.enabled }}
ottla.connect.urls=http://{{ include "ottla.connectName" . }}:8083
{{- end }}
{{- end }}
{{- with default (.Values.kraft | default dict).clusterId .Values.clusterId }}
ottla.cluster.id={{ . }}
{{- end }}
{{- include "ottla.bucketProperties" . }}
{{- include "ottla.userProperties" . }}
{{- end }}

{{/* The user's broker settings, each on a new line. */}}
{{- define "ottla.userProperties" -}}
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

{{/* Non-empty if the chart sets advertised.listeners for a pool, which it does unless the user has. */}}
{{- define "ottla.setsAdvertisedListeners" -}}
{{- $isUserSet := regexMatch "(?m)^\\s*advertised\\.listeners" (.Values.extraConfig | default "") -}}
{{- range $group := list "config" "extraConfigYaml" "overrideConfiguration" -}}
  {{- $isUserSet = or $isUserSet (hasKey (get $.Values $group | default dict) "advertised.listeners") -}}
{{- end -}}
{{- if and .pool.hasBrokers (not $isUserSet) (not .Values.existingConfigmap) }}yes{{ end -}}
{{- end }}

{{/* The pod's DNS name and, for a single broker, its external address. With more brokers, ottla.startScript adds that. */}}
{{- define "ottla.advertisedListeners" -}}
{{- $isMultiNode := include "ottla.isMultiNode" . -}}
{{- $pod := ternary "$(POD_NAME)" (printf "%s-0" (include "ottla.fullname" .)) (ne $isMultiNode "") -}}
{{- $host := include "ottla.podHost" (dict "root" . "pod" $pod) -}}
CLIENT://{{ $host }}:{{ int .Values.listeners.client.containerPort }}
{{- range include "ottla.extraListeners" . | fromJsonArray }},{{ .name }}://{{ $host }}:{{ .containerPort }}{{ end }}
{{- if and .Values.externalAccess.enabled (not $isMultiNode) -}}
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

{{/* The number of a pool's brokers that have an external address, including spare addresses. */}}
{{- define "ottla.externalAddressCount" -}}
{{- $service := .Values.externalAccess.service -}}
{{ ternary $service.nodePorts (default $service.loadBalancerIPs $service.loadBalancerNames) (eq $service.type "NodePort") | len }}
{{- end }}
