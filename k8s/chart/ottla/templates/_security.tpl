{{/* Configures and validates listener security protocols, SASL credentials and TLS certificates. */}}

{{/* The protocol of a listener. Takes a dict: root, name. */}}
{{- define "ottla.protocol" -}}
{{- $client := dig "client" "protocol" "" .root.Values.listeners | default "PLAINTEXT" | upper -}}
{{- if eq .name "client" -}}
{{ $client }}
{{- else if eq .name "external" -}}
{{ dig "external" "protocol" "" .root.Values.listeners | default $client | upper }}
{{- else if eq .name "local" -}}
{{- /* Loopback traffic does not leave the pod, so SASL without TLS is sufficient. */ -}}
{{ ternary "SASL_PLAINTEXT" $client (eq $client "SASL_SSL") }}
{{- else if include "ottla.hasControllerPort" .root -}}
{{ dig "controller" "protocol" "" .root.Values.listeners | default "PLAINTEXT" | upper }}
{{- else -}}
PLAINTEXT
{{- end -}}
{{- end }}

{{/* The protocols of all listeners but the one for port forwarding, separated by spaces. */}}
{{- define "ottla.protocols" -}}
{{ range include "ottla.clientListeners" . | fromJsonArray }}{{ .protocol }} {{ end }}{{ include "ottla.protocol" (dict "root" . "name" "controller") }}
{{- end }}

{{/* The ottla.has* helpers are non-empty if the condition holds. */}}
{{- define "ottla.hasTls" -}}
{{- if regexMatch "SSL" (include "ottla.protocols" .) }}yes{{ end -}}
{{- end }}
{{- define "ottla.hasSasl" -}}
{{- if regexMatch "SASL" (include "ottla.protocols" .) }}yes{{ end -}}
{{- end }}
{{/* Takes a pool. A dedicated controller has only the controller listener. */}}
{{- define "ottla.hasSaslListener" -}}
{{- if and (include "ottla.hasSasl" .) (or .pool.hasBrokers (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "controller")))) }}yes{{ end -}}
{{- end }}
{{/* The port-forward listener is disabled with SSL, where clients authenticate by certificate and have none for localhost. */}}
{{- define "ottla.hasLocalListener" -}}
{{- if and .Values.listeners.local.enabled (ne (include "ottla.protocol" (dict "root" . "name" "local")) "SSL") }}yes{{ end -}}
{{- end }}

{{- define "ottla.userSecret" -}}
{{ default (printf "%s-user-passwords" (include "ottla.fullname" .)) .Values.sasl.existingSecret }}
{{- end }}
{{- define "ottla.certificateSecret" -}}
{{ default (printf "%s-crt" (include "ottla.fullname" .)) .Values.tls.existingSecret }}
{{- end }}
{{- define "ottla.storeSecret" -}}
{{ default (printf "%s-tls-passwords" (include "ottla.fullname" .)) .Values.tls.passwordsSecret }}
{{- end }}
{{- define "ottla.hasStorePasswords" -}}
{{- with .Values.tls }}{{ if or .passwordsSecret .keystorePassword .truststorePassword .keyPassword }}yes{{ end }}{{ end -}}
{{- end }}

{{/* Security settings other than listener.security.protocol.map. Empty if all listeners are PLAINTEXT. */}}
{{- define "ottla.securityProperties" -}}
{{- if include "ottla.hasSaslListener" . }}
sasl.enabled.mechanisms={{ .Values.sasl.enabledMechanisms | upper }}
{{- end }}
{{- if include "ottla.hasControllerPort" . }}
{{- if and .pool.hasBrokers (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client"))) }}
sasl.mechanism.inter.broker.protocol={{ .Values.sasl.interBrokerMechanism | upper }}
{{- end }}
{{- if regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "controller")) }}
sasl.mechanism.controller.protocol={{ .Values.sasl.controllerMechanism | upper }}
{{- end }}
{{- if or (ne (include "ottla.protocol" (dict "root" . "name" "controller")) "PLAINTEXT") .pool.roles }}
controller.listener.names=CONTROLLER
{{- end }}
{{- if include "ottla.hasTls" . }}
ssl.endpoint.identification.algorithm={{ .Values.tls.endpointIdentificationAlgorithm }}
{{- end }}
{{- end }}
{{- range $listener := ternary (include "ottla.clientListeners" . | fromJsonArray) list .pool.hasBrokers }}
{{- with include "ottla.clientAuth" (dict "root" $ "listener" $listener) }}
listener.name.{{ lower $listener.name }}.ssl.client.auth={{ . }}
{{- end }}
{{- end }}
{{- range include "ottla.clientsCaListeners" . | fromJsonArray }}
listener.name.{{ . }}.ssl.truststore.location=/etc/ottla-trust
{{- end }}
{{- end }}

{{/* The broker's environment variables for SASL credentials and keystore passwords. */}}
{{- define "ottla.securityEnv" -}}
{{- $secret := include "ottla.userSecret" . -}}
{{- $optional := include "ottla.optionalIfSingle" . -}}
{{- if include "ottla.hasSaslListener" . }}
- name: KAFKA_CLIENT_USERS
  value: {{ .Values.sasl.client.users | join "," | quote }}
- name: KAFKA_CLIENT_PASSWORDS
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: client-passwords } }
{{- if and (include "ottla.hasControllerPort" .) (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client"))) }}
- name: KAFKA_INTER_BROKER_USER
  value: {{ .Values.sasl.interbroker.user | quote }}
- name: KAFKA_INTER_BROKER_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: inter-broker-password{{ $optional }} } }
{{- end }}
{{- if regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "controller")) }}
- name: KAFKA_CONTROLLER_USER
  value: {{ .Values.sasl.controller.user | quote }}
- name: KAFKA_CONTROLLER_PASSWORD
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: controller-password{{ $optional }} } }
{{- end }}
{{- end }}
{{- include "ottla.storeEnv" . }}
{{- end }}

{{- define "ottla.storeEnv" -}}
{{- if and (include "ottla.hasTls" .) (include "ottla.hasStorePasswords" .) }}
{{- $secret := include "ottla.storeSecret" . }}
{{- range $variable, $key := dict "KAFKA_SSL_KEYSTORE_PASSWORD" "keystore-password" "KAFKA_SSL_KEY_PASSWORD" "key-password" "KAFKA_SSL_TRUSTSTORE_PASSWORD" "truststore-password" }}
- name: {{ $variable }}
  valueFrom: { secretKeyRef: { name: {{ $secret }}, key: {{ $key }}, optional: true } }
{{- end }}
{{- end }}
{{- end }}

{{/* Shell commands that write the client configuration for the chart's own client pods. Empty for PLAINTEXT. */}}
{{- define "ottla.clientSetup" -}}
{{- $mechanism := .Values.sasl.enabledMechanisms | default "" | splitList "," | first -}}
{{- $user := .Values.sasl.client.users | default list | first -}}
{{- include "ottla.clientSetupAs" (dict "root" . "mechanism" $mechanism "user" $user "password" "${PASSWORDS%%[,;]*}") -}}
{{- end }}

{{/* Takes a dict: root, and the SASL mechanism, user and password, which is a shell expression. */}}
{{- define "ottla.clientSetupAs" -}}
{{- $protocol := include "ottla.protocol" (dict "root" .root "name" "client") -}}
{{- if ne $protocol "PLAINTEXT" -}}
say() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed 's/\\/&&/g')" >> /tmp/client.properties; }
say security.protocol {{ $protocol }}
{{- if regexMatch "SASL" $protocol }}
say sasl.mechanism {{ .mechanism | upper | trim }}
say sasl.username {{ .user | toString | squote }}
say sasl.password "{{ .password }}"
{{- end }}
{{- if regexMatch "SSL" $protocol }}
cd /etc/kafka/secrets
if [ -f kafka.truststore.jks ]; then
  say ssl.truststore.location "$PWD/kafka.truststore.jks"
  say ssl.truststore.password "$KAFKA_SSL_TRUSTSTORE_PASSWORD"
else
  say ssl.ca.location "$PWD/ca.crt"
fi
{{- if eq $protocol "SSL" }}
if [ -f kafka.keystore.jks ]; then
  say ssl.keystore.location "$PWD/kafka.keystore.jks"
  say ssl.keystore.password "$KAFKA_SSL_KEYSTORE_PASSWORD"
else
  say ssl.certificate.location "$PWD/tls.crt"
  say ssl.key.location "$PWD/tls.key"
fi
{{- end }}
{{- end }}
export OTTLA_CLIENT_CONFIG=/tmp/client.properties
{{- end -}}
{{- end }}

{{/* Environment variables for client pods: the SASL passwords, of which they use the first, and the keystore passwords. */}}
{{- define "ottla.clientEnv" -}}
{{- if regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client")) }}
- name: PASSWORDS
  valueFrom: { secretKeyRef: { name: {{ include "ottla.userSecret" . }}, key: client-passwords } }
{{- end }}
{{- include "ottla.storeEnv" . }}
{{- end }}

{{- define "ottla.certificateMount" -}}
{{- if include "ottla.hasTls" . }}
- { name: certificates, mountPath: /etc/kafka/secrets, readOnly: true }
{{- end }}
{{- end }}
{{- define "ottla.certificateVolume" -}}
{{- if include "ottla.hasTls" . }}
- name: certificates
  secret: { secretName: {{ include "ottla.certificateSecret" . }} }
{{- end }}
{{- end }}

{{/* Translates the auth.* values of older charts to their current names. */}}
{{- define "ottla.translateLegacyValues" -}}
{{- $values := .Values -}}
{{- $auth := $values.auth | default dict -}}
{{- $protocols := dict "plaintext" "PLAINTEXT" "tls" "SSL" "mtls" "SSL" "sasl" "SASL_PLAINTEXT" "sasl_tls" "SASL_SSL" -}}
{{- range $old, $name := dict "clientProtocol" "client" "externalClientProtocol" "external" "interBrokerProtocol" "interbroker" -}}
  {{- with get $auth $old | toString | lower -}}
    {{- $listener := get $values.listeners $name | default dict -}}
    {{- $_ := set $listener "protocol" (get $protocols . | default .) -}}
    {{- if hasKey (dict "tls" "none" "mtls" "required") . -}}{{- $_ = set $listener "sslClientAuth" (ternary "none" "required" (eq . "tls")) -}}{{- end -}}
    {{- $_ = set $values.listeners $name $listener -}}
  {{- end -}}
{{- end -}}
{{- $sasl := $auth.sasl | default dict -}}
{{- $jaas := $sasl.jaas | default dict -}}
{{- with $sasl.mechanisms }}{{ $_ := set $values.sasl "enabledMechanisms" . }}{{ end -}}
{{- with $sasl.interBrokerMechanism }}{{ $_ := set $values.sasl "interBrokerMechanism" . }}{{ end -}}
{{- with $jaas.clientUsers }}{{ $_ := set $values.sasl.client "users" . }}{{ end -}}
{{- with $jaas.clientPasswords }}{{ $_ := set $values.sasl.client "passwords" (join "," .) }}{{ end -}}
{{- with $jaas.interBrokerUser }}{{ $_ := set $values.sasl.interbroker "user" . }}{{ end -}}
{{- with $jaas.interBrokerPassword }}{{ $_ := set $values.sasl.interbroker "password" . }}{{ end -}}
{{- with $jaas.existingSecret }}{{ $_ := set $values.sasl "existingSecret" . }}{{ end -}}
{{- $tls := $auth.tls | default dict -}}
{{- with $tls.existingSecret }}{{ $_ := set $values.tls "existingSecret" . }}{{ end -}}
{{- with $tls.password }}{{ $_ := set $values.tls "keystorePassword" . }}{{ $_ = set $values.tls "truststorePassword" . }}{{ end -}}
{{- if hasKey $tls "endpointIdentificationAlgorithm" }}{{ $_ := set $values.tls "endpointIdentificationAlgorithm" $tls.endpointIdentificationAlgorithm }}{{ end -}}
{{- end }}

{{/* A JSON list of problems with incomplete or inconsistent security values. */}}
{{- define "ottla.problems.security" -}}
{{- $problems := list -}}
{{- $values := .Values -}}
{{- $protocols := list "PLAINTEXT" "SSL" "SASL_PLAINTEXT" "SASL_SSL" -}}
{{- $interBrokerProtocol := "" -}}
{{- range $name := list "client" "external" "controller" "interbroker" -}}
  {{- $listener := get $values.listeners $name -}}
  {{- $protocol := "" -}}
  {{- if kindIs "map" $listener }}{{ $protocol = $listener.protocol | default "" | toString | upper }}{{ end -}}
  {{- if eq $name "interbroker" }}{{ $interBrokerProtocol = $protocol }}{{ end -}}
  {{- if and $protocol (not (has $protocol $protocols)) -}}
    {{- $problems = append $problems (printf "listeners.%s.protocol: %s is not valid; use one of %s" $name $protocol (join ", " $protocols)) -}}
  {{- end -}}
{{- end -}}
{{- if and (include "ottla.isMultiNode" .) $interBrokerProtocol (ne $interBrokerProtocol (include "ottla.protocol" (dict "root" . "name" "client"))) -}}
  {{- $problems = append $problems (printf "listeners.interbroker.protocol: inter-broker traffic uses the client listener; set this value to %s, or remove it" (include "ottla.protocol" (dict "root" . "name" "client"))) -}}
{{- end -}}
{{- if include "ottla.hasSasl" . -}}
  {{- $passwords := regexSplit "[,;]" $values.sasl.client.passwords -1 -}}
  {{- if not $values.sasl.client.users -}}
    {{- $problems = append $problems "sasl.client.users: SASL requires at least one user; add a user name" -}}
  {{- else if and $values.sasl.client.passwords (ne (len $passwords) (len $values.sasl.client.users)) -}}
    {{- $problems = append $problems (printf "sasl.client.passwords: expected one password per user (%d), got %d; separate them with commas" (len $values.sasl.client.users) (len $passwords)) -}}
  {{- end -}}
{{- end -}}
{{- $broker := printf "User:%s" ($values.sasl.interbroker.user | default "") -}}
{{- $needsSuperUser := and $values.authorizerClassName (include "ottla.isMultiNode" .) (regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client"))) -}}
{{- if and $needsSuperUser (not (has $broker (splitList ";" (toString $values.superUsers)))) -}}
  {{- $problems = append $problems (printf "superUsers: replication would be denied by ACLs; add %s to this semicolon-separated list" $broker) -}}
{{- end -}}
{{- $isGenerated := and (include "ottla.hasTls" .) (not $values.tls.existingSecret) -}}
{{- if and $isGenerated $values.externalAccess.enabled (not $values.externalAccess.service.domain) (eq $values.externalAccess.service.type "NodePort") -}}
  {{- $problems = append $problems "externalAccess.service.domain: the generated certificate must include the host name that external clients use; set this value, or provide a certificate in tls.existingSecret" -}}
{{- end -}}
{{- if and $isGenerated (not $values.tls.autoGenerated.enabled) -}}
  {{- $problems = append $problems "tls.existingSecret: TLS requires a Secret with tls.crt, tls.key and ca.crt, or with kafka.keystore.jks and kafka.truststore.jks; set its name here, or set tls.autoGenerated.enabled=true" -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
