{{- include "ottla.prepare" . -}}
{{- range $name := list (include "ottla.fullname" .) (include "ottla.bootstrap" .) | uniq }}
---
apiVersion: v1
kind: Service
{{ include "ottla.metadata" (dict "root" $ "name" $name "component" "bootstrap" "annotations" $.Values.service.annotations) }}
spec:
  type: {{ $.Values.service.type }}
  ports:
    - name: tcp-client
      port: {{ int $.Values.service.ports.client }}
      targetPort: tcp-client
      appProtocol: tcp
    {{- range include "ottla.extraListeners" $ | fromJsonArray }}
    - { name: tcp-{{ .containerPort }}, port: {{ .servicePort }}, targetPort: tcp-{{ .containerPort }}, appProtocol: tcp }
    {{- end }}
  selector:
    {{- include "ottla.brokerSelector" $ | nindent 4 }}
{{- end }}
---
# Provides the advertised broker names. They resolve before a pod is ready, so that peers and tools can reach it.
apiVersion: v1
kind: Service
{{ include "ottla.metadata" (dict "root" . "name" (include "ottla.headless" .) "component" "broker" "annotations" .Values.service.headless.annotations) }}
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - name: tcp-client
      port: {{ int .Values.listeners.client.containerPort }}
      targetPort: tcp-client
      appProtocol: tcp
    {{- range include "ottla.extraListeners" . | fromJsonArray }}
    - { name: tcp-{{ .containerPort }}, port: {{ .containerPort }}, targetPort: tcp-{{ .containerPort }}, appProtocol: tcp }
    {{- end }}
    {{- if include "ottla.hasControllerPort" . }}
    - name: tcp-controller
      port: {{ include "ottla.controllerPort" . }}
      targetPort: tcp-controller
      appProtocol: tcp
    {{- end }}
  selector:
    {{- include "ottla.podSelector" . | nindent 4 }}
---
apiVersion: v1
kind: Service
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-metrics" (include "ottla.fullname" .)) "component" "metrics") }}
spec:
  type: ClusterIP
  ports:
    - name: http
      port: {{ int .Values.http.containerPort }}
      targetPort: http
      appProtocol: http
    # The ports of kafka_exporter and jmx_exporter, for monitors written for other charts.
    - name: metrics
      port: 9308
      targetPort: http
      appProtocol: http
    - name: tcp-prometheus
      port: 9404
      targetPort: http
      appProtocol: http
  selector:
    {{- include "ottla.podSelector" . | nindent 4 }}
---
apiVersion: v1
kind: Service
{{ include "ottla.metadata" (dict "root" . "name" (printf "%s-schema-registry" (include "ottla.fullname" .)) "component" "schema-registry") }}
spec:
  type: ClusterIP
  ports:
    - name: http
      port: 8081
      targetPort: registry
      appProtocol: {{ ternary "tcp" "http" (ne (include "ottla.hasTls" .) "") }}
  selector:
    {{- include "ottla.brokerSelector" . | nindent 4 }}
{{- range $pool := .Values.layout.pools }}
{{- if .Values.externalAccess.enabled }}
{{- $service := .Values.externalAccess.service }}
{{- range $ordinal := until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" $pool.pool.name $ordinal }}
---
apiVersion: v1
kind: Service
{{ include "ottla.metadata" (dict "root" $ "name" (printf "%s-external" $pod) "component" "external" "annotations" $service.annotations) }}
spec:
  type: {{ $service.type }}
  # Local avoids an extra hop and preserves client IPs. A shared domain can point to any node, so it needs Cluster.
  externalTrafficPolicy: {{ if $service.domain }}Cluster{{ else }}Local{{ end }}
  {{- with $service.loadBalancerIPs }}
  loadBalancerIP: {{ index . $ordinal }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  ports:
    - name: tcp-external
      port: {{ int $service.ports.external }}
      targetPort: tcp-external
      appProtocol: tcp
      {{- if eq $service.type "NodePort" }}
      nodePort: {{ index $service.nodePorts $ordinal | int }}
      {{- end }}
  selector:
    {{- include "ottla.podSelector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $pod }}
{{- end }}
{{- end }}
{{- end }}
