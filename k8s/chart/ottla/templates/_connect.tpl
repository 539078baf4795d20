{{/* Builds and validates the configuration of the Kafka Connect workers. */}}

{{- define "ottla.connectName" -}}
{{ include "ottla.fullname" . }}-connect
{{- end }}

{{- define "ottla.connectSelector" -}}
{{ include "ottla.selector" . }}
app.kubernetes.io/component: connect
{{- end }}

{{- define "ottla.connectUser" -}}
{{ .Values.kafkaConnect.user | default (first .Values.sasl.client.users) }}
{{- end }}

{{/* Non-empty if the workers log in to the registry over HTTPS. The brokers require that wherever a listener has TLS. */}}
{{- define "ottla.connectUsesHttps" -}}
{{- $protocol := include "ottla.protocol" (dict "root" . "name" "client") -}}
{{- $isClearText := hasPrefix "http://" (toString (get .Values.config "ottla.registry.listener")) -}}
{{- if and (eq $protocol "SASL_SSL") (not $isClearText) }}yes{{ end -}}
{{- end }}

{{/* The worker settings that are not secret. A replication factor of -1 follows the cluster's default as it grows. */}}
{{- define "ottla.connectProperties" -}}
{{- $name := include "ottla.connectName" . -}}
{{- $registry := printf "http://%s-schema-registry:8081" (include "ottla.fullname" .) -}}
{{- if include "ottla.connectUsesHttps" . -}}
  {{- /* Every certificate has the pods' names, but not always that of the Service. */ -}}
  {{- $urls := list -}}
  {{- $pool := trimSuffix "-0" (include "ottla.firstBrokerPod" .) -}}
  {{- range $ordinal := until (ternary 2 1 (ne (include "ottla.isMultiNode" .) "")) -}}
    {{- $host := include "ottla.podHost" (dict "root" $ "pod" (printf "%s-%d" $pool $ordinal)) -}}
    {{- $urls = append $urls (printf "https://%s:%d" $host (int $.Values.registry.containerPort)) -}}
  {{- end -}}
  {{- $registry = join "," $urls -}}
{{- end -}}
{{- $settings := dict "bootstrap.servers" (printf "%s:%d" (include "ottla.fullname" .) (int .Values.service.ports.client))
  "group.id" $name "listeners" "http://:8083" -}}
{{- range $store, $suffix := dict "config" "configs" "offset" "offsets" "status" "status" -}}
  {{- $_ := set $settings (printf "%s.storage.topic" $store) (printf "%s-%s" $name $suffix) -}}
  {{- $_ = set $settings (printf "%s.storage.replication.factor" $store) -1 -}}
{{- end -}}
{{- range list "key" "value" -}}
  {{- $_ := set $settings (printf "%s.converter" .) "org.apache.kafka.connect.json.JsonConverter" -}}
  {{- $_ = set $settings (printf "%s.converter.schema.registry.url" .) $registry -}}
{{- end -}}
{{- range $key, $value := mergeOverwrite $settings .Values.kafkaConnect.config }}
{{ $key }}={{ include "ottla.propertyValue" (dict "name" (printf "kafkaConnect.config.%s" $key) "value" $value) }}
{{- end }}
{{- end }}

{{/*
The workers' start script. It writes the credentials to a file in memory, followed by the ConfigMap's settings, which take
precedence. The worker's own clients and those of its connectors are configured separately, hence the prefixes.
*/}}
{{- define "ottla.connectScript" -}}
{{- $protocol := include "ottla.protocol" (dict "root" . "name" "client") -}}
file=/tmp/connect.properties
say() { printf '%s=%s\n' "$1" "$(printf %s "$2" | sed 's/\\/&&/g')" >> $file; }
say_all() { for prefix in "" producer. consumer. admin.; do say "$prefix$1" "$2"; done; }
: > $file
say rest.advertised.host.name "$POD_IP"
say_all security.protocol {{ $protocol }}
{{- if regexMatch "SASL" $protocol }}
{{- $user := include "ottla.connectUser" . }}
{{- $mechanism := .Values.sasl.enabledMechanisms | upper | splitList "," | first | trim }}
{{- $field := 0 }}
{{- range $index, $name := .Values.sasl.client.users }}{{ if eq (toString $name) $user }}{{ $field = add1 $index }}{{ end }}{{ end }}
user={{ squote $user }}
password=$(printf '%s\n' "$PASSWORDS" | tr ';' , | cut -d, -f{{ $field }})
quoted=$(printf %s "$password" | sed 's/[\\"]/\\&/g')
say_all sasl.mechanism {{ $mechanism }}
say_all sasl.jaas.config "org.apache.kafka.common.security.{{ ternary "plain.Plain" "scram.Scram" (eq $mechanism "PLAIN") }}LoginModule required username=\"$user\" password=\"$quoted\";"
for side in key value; do
  say $side.converter.basic.auth.credentials.source USER_INFO
  say $side.converter.basic.auth.user.info "$user:$password"
done
{{- end }}
{{- if regexMatch "SSL" $protocol }}
trust() { say_all "$1" "$2"; for side in key value; do say "$side.converter.schema.registry.$1" "$2"; done; }
if [ -f /etc/ottla/ca/kafka.truststore.jks ]; then
  trust ssl.truststore.location /etc/ottla/ca/kafka.truststore.jks
  if [ -n "$TRUSTSTORE_PASSWORD" ]; then trust ssl.truststore.password "$TRUSTSTORE_PASSWORD"; fi
else
  trust ssl.truststore.type PEM
  trust ssl.truststore.location /etc/ottla/ca/ca.crt
fi
{{- end }}
{{- if .Values.kafkaConnect.certificateSecret }}
cat /etc/ottla/client/tls.key /etc/ottla/client/tls.crt > /tmp/client.pem
say_all ssl.keystore.type PEM
say_all ssl.keystore.location /tmp/client.pem
{{- end }}
for plugins in /usr/share/confluent-hub-components /kafka/connect /opt/kafka/plugins /opt/bitnami/kafka/plugins; do
  if [ -d $plugins ]; then say plugin.path "${CONNECT_PLUGIN_PATH:-$plugins}"; fi
done
cat /etc/ottla/connect/connect.properties >> $file
if [ $# -gt 0 ]; then exec "$@" $file; fi
PATH=$PATH:/opt/kafka/bin:/kafka/bin:/opt/bitnami/kafka/bin
for program in connect-distributed.sh connect-distributed; do
  if command -v $program > /dev/null; then exec $program $file; fi
done
echo "the image has no connect-distributed script; set kafkaConnect.command" >&2
exit 1
{{- end }}

{{/* A JSON list of problems with the kafkaConnect values. */}}
{{- define "ottla.problems.connect" -}}
{{- $problems := list -}}
{{- $connect := .Values.kafkaConnect -}}
{{- $protocol := include "ottla.protocol" (dict "root" . "name" "client") -}}
{{- if $connect.enabled -}}
  {{- if not $connect.image -}}
    {{- $problems = append $problems "kafkaConnect.image: the chart has no image for Kafka Connect; set yours, such as apache/kafka:4.1.0" -}}
  {{- end -}}
  {{- if and $connect.user (not (and (regexMatch "SASL" $protocol) (has $connect.user (toStrings .Values.sasl.client.users)))) -}}
    {{- $problems = append $problems (printf "kafkaConnect.user: %s is not a SASL user of the client listener; add it to sasl.client.users and set listeners.client.protocol, or remove this value" $connect.user) -}}
  {{- end -}}
  {{- $clientAuth := dig "client" "sslClientAuth" "" .Values.listeners | default (ternary .Values.tls.sslClientAuth "none" (eq $protocol "SSL")) -}}
  {{- if and (regexMatch "SSL" $protocol) (eq (toString $clientAuth) "required") (not $connect.certificateSecret) -}}
    {{- $problems = append $problems "kafkaConnect.certificateSecret: the client listener requires a certificate; set this value to a Secret with tls.crt and tls.key" -}}
  {{- else if and $connect.certificateSecret (not (regexMatch "SSL" $protocol)) -}}
    {{- $problems = append $problems "kafkaConnect.certificateSecret: the client listener does not use TLS; remove this value" -}}
  {{- end -}}
  {{- range $key, $value := $connect.config -}}
    {{- if and (regexMatch "(password|jaas\\.config|user\\.info)$" $key) (not (contains "${" (toString $value))) -}}
      {{- $problems = append $problems (printf "kafkaConnect.config.%s: a ConfigMap must not hold a password; pass it in kafkaConnect.extraEnvVars and refer to it with a config provider" $key) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
