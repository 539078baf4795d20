{{/* More listeners for clients inside Kubernetes, such as one with TLS beside one without. */}}

{{/* A JSON list of listeners.extraListeners with their defaults. JSON turns the ports into floats, so they are strings here. */}}
{{- define "ottla.extraListeners" -}}
{{- $listeners := list -}}
{{- range .Values.listeners.extraListeners -}}
  {{- if kindIs "map" . -}}
    {{- $protocol := .protocol | default (include "ottla.protocol" (dict "root" $ "name" "client")) | toString | upper -}}
    {{- $listeners = append $listeners (dict "name" (.name | default "" | toString | upper) "protocol" $protocol
      "containerPort" (int .containerPort | toString) "servicePort" (default .containerPort .servicePort | int | toString)
      "sslClientAuth" (.sslClientAuth | default "")) -}}
  {{- end -}}
{{- end -}}
{{ toJson $listeners }}
{{- end }}

{{/* A JSON list of every listener for clients, except the one for port forwarding: its name, protocol and sslClientAuth. */}}
{{- define "ottla.clientListeners" -}}
{{- $listeners := list -}}
{{- range $name := ternary (list "client" "external") (list "client") .Values.externalAccess.enabled -}}
  {{- $protocol := include "ottla.protocol" (dict "root" $ "name" $name) -}}
  {{- $listeners = append $listeners (dict "name" $name "protocol" $protocol "sslClientAuth" (dig $name "sslClientAuth" "" $.Values.listeners)) -}}
{{- end -}}
{{ concat $listeners (include "ottla.extraListeners" . | fromJsonArray) | toJson }}
{{- end }}

{{/* A JSON list of problems with listeners.extraListeners. */}}
{{- define "ottla.problems.extraListeners" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- $keys := list "name" "containerPort" "servicePort" "protocol" "sslClientAuth" -}}
{{- range $values.listeners.extraListeners -}}
  {{- if or (not (kindIs "map" .)) (omit . "name" "containerPort" "servicePort" "protocol" "sslClientAuth") -}}
    {{- $problems = append $problems (printf "listeners.extraListeners: got %s, expected a map with the keys %s" (toJson .) (join ", " $keys)) -}}
  {{- end -}}
{{- end -}}
{{- $names := list "CLIENT" "EXTERNAL" "LOCAL" "CONTROLLER" -}}
{{- $ports := dict (include "ottla.controllerPort" .) "listeners.controller" -}}
{{- $others := dict "listeners.client" $values.listeners.client "http" $values.http "registry" $values.registry -}}
{{- if $values.externalAccess.enabled }}{{ $_ := set $others "listeners.external" $values.listeners.external }}{{ end -}}
{{- if include "ottla.hasLocalListener" . }}{{ $_ := set $others "listeners.local" $values.listeners.local }}{{ end -}}
{{- range $name, $other := $others }}{{ $_ := set $ports (int $other.containerPort | toString) $name }}{{ end -}}
{{- $servicePorts := list (int $values.service.ports.client | toString) -}}
{{- range include "ottla.extraListeners" . | fromJsonArray -}}
  {{- $problem := "" -}}
  {{- if or (has .name $names) (not (regexMatch "^[A-Z][A-Z0-9_]*$" .name)) -}}
    {{- $problem = printf "needs a name of letters, digits and underscores, other than %s" (join ", " $names) -}}
  {{- else if not (has .protocol (list "PLAINTEXT" "SSL" "SASL_PLAINTEXT" "SASL_SSL")) -}}
    {{- $problem = "needs the protocol PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL" -}}
  {{- else if or (lt (min (atoi .containerPort) (atoi .servicePort)) 1) (gt (max (atoi .containerPort) (atoi .servicePort)) 65535) -}}
    {{- $problem = "needs a containerPort, and any servicePort, from 1 to 65535" -}}
  {{- else if hasKey $ports .containerPort -}}
    {{- $problem = printf "has the containerPort of %s; choose another, and set servicePort: %s for clients to bootstrap from" (get $ports .containerPort) .containerPort -}}
  {{- else if has .servicePort $servicePorts -}}
    {{- $problem = "has the servicePort of another listener" -}}
  {{- end -}}
  {{- if $problem }}{{ $problems = append $problems (printf "listeners.extraListeners: %q %s" .name $problem) }}{{ end -}}
  {{- $names = append $names .name -}}
  {{- $servicePorts = append $servicePorts .servicePort -}}
  {{- $_ := set $ports .containerPort .name -}}
{{- end -}}
{{- range $values.layout.pools -}}
  {{- if and $values.listeners.extraListeners .pool.hasBrokers (not (include "ottla.setsAdvertisedListeners" .)) -}}
    {{- $problems = append $problems "listeners.extraListeners: cannot be combined with existingConfigmap or your own advertised.listeners; remove either" -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
