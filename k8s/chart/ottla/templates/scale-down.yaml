{{- include "ottla.prepare" . -}}
{{- if .Values.scaleDown.enabled -}}
{{- $name := printf "%s-scale-down" (include "ottla.fullname" .) -}}
{{- $hook := dict "helm.sh/hook" "pre-upgrade,pre-rollback" "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded" -}}
{{- $port := int .Values.listeners.client.containerPort -}}
{{- if .Values.networkPolicy.enabled }}
---
# Lets the Job reach DNS and the brokers in a namespace that denies egress by default.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "ottla.metadata" (dict "root" . "name" $name "component" "scale-down" "annotations" (merge (dict "helm.sh/hook-weight" "-1") $hook)) }}
spec:
  podSelector:
    matchLabels:
      {{- include "ottla.selector" . | nindent 6 }}
      app.kubernetes.io/component: scale-down
  policyTypes: [Egress]
  egress:
    - ports:
        - { port: 53, protocol: UDP }
        - { port: 53, protocol: TCP }
        # OpenShift's DNS pods.
        - { port: 5353, protocol: UDP }
    - to:
        - podSelector:
            matchLabels:
              {{- include "ottla.podSelector" . | nindent 14 }}
{{- end }}
---
# Drains the pods that the upgrade would delete. Argo CD also runs it before the first sync, so it must start without any of
# the release's other objects.
apiVersion: batch/v1
kind: Job
{{ include "ottla.metadata" (dict "root" . "name" $name "component" "scale-down" "annotations" $hook) }}
spec:
  backoffLimit: 0
  template:
    metadata:
      {{- include "ottla.meshlessMetadata" (dict "root" . "labels" (dict "app.kubernetes.io/component" "scale-down") "values" .Values.scaleDown) | nindent 6 }}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
      automountServiceAccountToken: false
      {{- with include "ottla.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" }}
      {{- with get $.Values $key }}
      {{ $key }}:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" (omit .Values.podSecurityContext "fsGroup" "fsGroupChangePolicy")) | nindent 8 }}
      {{- end }}
      containers:
        - name: scale-down
          image: {{ include "ottla.image" . | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          env:
            - name: OTTLA_BOOTSTRAP_SERVER
              value: {{ include "ottla.podHost" (dict "root" . "pod" (include "ottla.firstBrokerPod" .)) }}:{{ $port }},{{ include "ottla.fullname" . }}:{{ int .Values.service.ports.client }}
            {{- if regexMatch "SASL" (include "ottla.protocol" (dict "root" . "name" "client")) }}
            - name: PASSWORD
              valueFrom: { secretKeyRef: { name: {{ include "ottla.userSecret" . }}, key: inter-broker-password, optional: true } }
            {{- end }}
            {{- with include "ottla.storeEnv" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
          command:
            - /bin/sh
            - -ec
            - |
              {{- with include "ottla.clientSetupAs" (dict "root" . "mechanism" .Values.sasl.interBrokerMechanism "user" .Values.sasl.interbroker.user "password" "$PASSWORD") }}
              {{- . | nindent 14 }}
              {{- end }}
              {{- include "ottla.scaleDownScript" . | nindent 14 }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: { cpu: 50m, memory: 32Mi }
            limits: { memory: 128Mi }
          {{- if .Values.containerSecurityContext.enabled }}
          securityContext:
            {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 12 }}
          {{- end }}
          volumeMounts:
            - { name: tmp, mountPath: /tmp }
            {{- with include "ottla.certificateMount" . | trim }}
            {{- . | nindent 12 }}
            {{- end }}
      volumes:
        - { name: tmp, emptyDir: {} }
        {{- if include "ottla.hasTls" . }}
        - name: certificates
          secret: { secretName: {{ include "ottla.certificateSecret" . }}, optional: true }
        {{- end }}
{{- end }}
