{{- include "ottla.prepare" . -}}
{{- $name := include "ottla.fullname" . -}}
{{- $namespace := include "ottla.namespace" . -}}
{{- if and (include "ottla.hasSasl" .) (not .Values.sasl.existingSecret) }}
{{- $secret := include "ottla.userSecret" . }}
{{- $old := get (lookup "v1" "Secret" $namespace $secret) "data" | default dict }}
{{- $oldPasswords := get $old "client-passwords" | default "" | b64dec | splitList "," }}
{{- $users := get $old "client-users" | default "" | b64dec | splitList "," }}
{{- /* A Secret from an older chart has no user names, so assume the configured order. */ -}}
{{- if not (get $old "client-users") }}{{ $users = .Values.sasl.client.users }}{{ end }}
{{- $passwordByUser := dict }}
{{- if eq (len $users) (len $oldPasswords) }}{{ range $index, $user := $users }}{{ $_ := set $passwordByUser $user (index $oldPasswords $index) }}{{ end }}{{ end }}
{{- $passwords := list }}
{{- range .Values.sasl.client.users }}{{ $passwords = append $passwords (get $passwordByUser . | default (randAlphaNum 24)) }}{{ end }}
---
# SASL credentials. A password that is not set is generated once and kept across upgrades.
apiVersion: v1
kind: Secret
{{ include "ottla.metadata" (dict "root" . "name" $secret "component" "broker") }}
type: Opaque
data:
  client-passwords: {{ .Values.sasl.client.passwords | b64enc | default (join "," $passwords | b64enc) | quote }}
  client-users: {{ join "," .Values.sasl.client.users | b64enc | quote }}
  {{- if include "ottla.hasControllerPort" . }}
  {{- range $key, $password := dict "inter-broker-password" .Values.sasl.interbroker.password "controller-password" .Values.sasl.controller.password }}
  {{- if or $password (include "ottla.generatesNodeCredentials" $) }}
  {{ $key }}: {{ b64enc $password | default (get $old $key) | default (randAlphaNum 24 | b64enc) | quote }}
  {{- end }}
  {{- end }}
  {{- end }}
{{- end }}
{{- $clusterSecret := include "ottla.generatedClusterSecret" . }}
{{- $isUsed := eq (dig "name" "" .Values.layout.secretRef) $clusterSecret }}
{{- if and $isUsed (not .Values.clusterSecret.existingSecret) }}
---
# Authenticates the brokers to each other. Immutable, because a broker that restarted with another value could not rejoin.
apiVersion: v1
kind: Secret
{{ include "ottla.metadata" (dict "root" . "name" $clusterSecret "component" "broker") }}
type: Opaque
immutable: true
data:
  cluster-secret: {{ include "ottla.clusterSecretData" . | quote }}
{{- end }}
{{- if include "ottla.hasTls" . }}
{{- if and (include "ottla.hasStorePasswords" .) (not .Values.tls.passwordsSecret) }}
---
apiVersion: v1
kind: Secret
{{ include "ottla.metadata" (dict "root" . "name" (include "ottla.storeSecret" .) "component" "broker") }}
type: Opaque
data:
  {{- range $key, $password := dict "keystore-password" .Values.tls.keystorePassword "truststore-password" .Values.tls.truststorePassword "key-password" .Values.tls.keyPassword }}
  {{- with $password }}
  {{ $key }}: {{ b64enc . | quote }}
  {{- end }}
  {{- end }}
{{- end }}
{{- if not .Values.tls.existingSecret }}
{{- $secret := include "ottla.certificateSecret" . }}
{{- $old := get (lookup "v1" "Secret" $namespace $secret) "data" | default dict }}
{{- if not (get $old "tls.crt") }}
{{- $names := list "localhost" }}
{{- range $service := list $name (include "ottla.bootstrap" .) (printf "%s-schema-registry" $name) (printf "*.%s" (include "ottla.headless" .)) | uniq }}
{{- $names = concat $names (list $service (printf "%s.%s" $service $namespace) (printf "%s.%s.svc" $service $namespace) (printf "%s.%s.svc.%s" $service $namespace $.Values.clusterDomain)) }}
{{- end }}
{{- $externalHosts := list .Values.externalAccess.service.domain }}
{{- $addresses := list "127.0.0.1" }}
{{- range $service := list .Values.externalAccess.service .Values.externalAccess.broker.service }}
{{- $externalHosts = concat $externalHosts $service.loadBalancerNames }}
{{- $addresses = concat $addresses $service.loadBalancerIPs }}
{{- end }}
{{- $names = concat $names (without $externalHosts "") | uniq }}
{{- $ca := genCA (printf "%s-ca" $name) 3650 }}
{{- $certificate := genSignedCert $name $addresses $names 3650 $ca }}
{{- $old = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $certificate.Cert) "tls.key" (b64enc $certificate.Key) }}
{{- end }}
---
# Generated at installation and kept across upgrades. Clients must trust ca.crt.
apiVersion: v1
kind: Secret
{{ include "ottla.metadata" (dict "root" . "name" $secret "component" "broker") }}
type: kubernetes.io/tls
data:
  {{- range $key := list "ca.crt" "tls.crt" "tls.key" }}
  {{ $key }}: {{ get $old $key | quote }}
  {{- end }}
{{- end }}
{{- end }}
