{{- include "ottla.prepare" . -}}
{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ottla.metadata" (dict "root" . "name" (include "ottla.fullname" .) "component" "broker") }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.podSelector" . | nindent 6 }}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports:
        - port: tcp-client
        {{- range include "ottla.extraListeners" . | fromJsonArray }}
        - port: tcp-{{ .containerPort }}
        {{- end }}
        - port: registry
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ include "ottla.fullname" . }}-client: "true"
        {{- if include "ottla.hasControllerPort" . }}
        - podSelector:
            matchLabels:
              {{- include "ottla.podSelector" . | nindent 14 }}
        {{- end }}
      {{- end }}
    {{- if include "ottla.hasControllerPort" . }}
    # Brokers only: without node authentication, any host that reaches this port can join the cluster.
    - ports:
        - port: tcp-controller
      from:
        - podSelector:
            matchLabels:
              {{- include "ottla.podSelector" . | nindent 14 }}
    {{- end }}
    {{- if .Values.externalAccess.enabled }}
    - ports:
        - port: tcp-external
    {{- end }}
    # Health checks and metrics. The console requires authentication or kubectl port-forward.
    - ports:
        - port: http
    {{- with .Values.networkPolicy.extraIngress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  egress:
    {{- if .Values.networkPolicy.allowExternalEgress }}
    - {}
    {{- else }}
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
    {{- if include "ottla.hasControllerPort" . }}
    - to:
        - podSelector:
            matchLabels:
              {{- include "ottla.podSelector" . | nindent 14 }}
    {{- end }}
    {{- with include "ottla.bucketEgress" . }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- with include "ottla.mirrorEgress" . }}
    {{- . | nindent 4 }}
    {{- end }}
    {{- end }}
    {{- if and .Values.kafkaConnect.enabled (not .Values.networkPolicy.allowExternalEgress) }}
    - to:
        - podSelector:
            matchLabels:
              {{- include "ottla.connectSelector" . | nindent 14 }}
    {{- end }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
