{{- include "ottla.prepare" . -}}
{{- if .Values.kafkaConnect.enabled -}}
{{- $connect := .Values.kafkaConnect -}}
{{- $name := include "ottla.connectName" . -}}
{{- $metadata := include "ottla.metadata" (dict "root" . "name" $name "component" "connect") -}}
{{- $protocol := include "ottla.protocol" (dict "root" . "name" "client") -}}
{{- $client := printf "%s-client" (include "ottla.fullname" .) -}}
apiVersion: v1
kind: ConfigMap
{{ $metadata }}
data:
  connect.properties: |
    {{- include "ottla.connectProperties" . | trim | nindent 4 }}
---
apiVersion: v1
kind: Service
{{ $metadata }}
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8083
      targetPort: rest
      appProtocol: http
  selector:
    {{- include "ottla.connectSelector" . | nindent 4 }}
{{- if .Values.networkPolicy.enabled }}
---
# The REST API has no authentication, and a connector acts with the workers' credentials.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ $metadata }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.connectSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: rest
      {{- if or (not .Values.networkPolicy.allowExternal) (ne $protocol "PLAINTEXT") }}
      from:
        - podSelector:
            matchLabels:
              {{- include "ottla.selector" . | nindent 14 }}
        - podSelector:
            matchLabels:
              {{ $name }}-client: "true"
      {{- end }}
{{- end }}
---
apiVersion: apps/v1
kind: Deployment
{{ $metadata }}
spec:
  replicas: {{ int $connect.replicaCount }}
  selector:
    matchLabels:
      {{- include "ottla.connectSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.connectSelector" . | fromYaml) (dict $client "true") $connect.podLabels .Values.commonLabels | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ include "ottla.connectProperties" . | sha256sum }}
        {{- if regexMatch "SASL" $protocol }}
        checksum/users: {{ .Values.sasl.client | toJson | sha256sum }}
        {{- end }}
        {{- with merge (deepCopy $connect.podAnnotations) .Values.commonAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with include "ottla.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "affinity" }}
      {{- with get $connect $key }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" .Values.podSecurityContext) | nindent 8 }}
      {{- end }}
      containers:
        - name: connect
          image: {{ $connect.image | quote }}
          command:
            - /bin/sh
            - -ec
            - |
              {{- include "ottla.connectScript" . | nindent 14 }}
            - sh
            {{- with $connect.command }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          env:
            - name: POD_IP
              valueFrom: { fieldRef: { fieldPath: status.podIP } }
            {{- /* The start scripts would otherwise allow a heap of 2 GiB, and write logs to the read-only image. */}}
            {{- $defaults := dict "KAFKA_HEAP_OPTS" "-XX:MaxRAMPercentage=60" "LOG_DIR" "/var/log/connect" }}
            {{- range $connect.extraEnvVars }}{{ $_ := unset $defaults .name }}{{ end }}
            {{- range $variable, $value := $defaults }}
            - name: {{ $variable }}
              value: {{ $value }}
            {{- end }}
            {{- if regexMatch "SASL" $protocol }}
            - name: PASSWORDS
              valueFrom: { secretKeyRef: { name: {{ include "ottla.userSecret" . }}, key: client-passwords } }
            {{- end }}
            {{- if and (regexMatch "SSL" $protocol) (include "ottla.hasStorePasswords" .) }}
            - name: TRUSTSTORE_PASSWORD
              valueFrom: { secretKeyRef: { name: {{ include "ottla.storeSecret" . }}, key: truststore-password, optional: true } }
            {{- end }}
            {{- with $connect.extraEnvVars }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - { name: rest, containerPort: 8083 }
          readinessProbe:
            httpGet: { path: /connectors, port: rest }
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            {{- include "ottla.resources" (dict "resources" $connect.resources "defaultLimit" "1Gi") | nindent 12 }}
          {{- if .Values.containerSecurityContext.enabled }}
          securityContext:
            {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: config, mountPath: /etc/ottla/connect, readOnly: true }
            - { name: tmp, mountPath: /tmp }
            - { name: logs, mountPath: /var/log/connect }
            {{- if regexMatch "SSL" $protocol }}
            - { name: ca, mountPath: /etc/ottla/ca, readOnly: true }
            {{- end }}
            {{- if $connect.certificateSecret }}
            - { name: client, mountPath: /etc/ottla/client, readOnly: true }
            {{- end }}
            {{- with $connect.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: config, configMap: { name: {{ $name }} } }
        - { name: tmp, emptyDir: { medium: Memory } }
        - { name: logs, emptyDir: {} }
        {{- if regexMatch "SSL" $protocol }}
        # Only the CA: the brokers' private key is in the same Secret.
        - name: ca
          secret:
            secretName: {{ include "ottla.certificateSecret" . }}
            optional: true
            items:
              - { key: ca.crt, path: ca.crt }
              - { key: kafka.truststore.jks, path: kafka.truststore.jks }
        {{- end }}
        {{- with $connect.certificateSecret }}
        - { name: client, secret: { secretName: {{ . }} } }
        {{- end }}
        {{- with $connect.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
