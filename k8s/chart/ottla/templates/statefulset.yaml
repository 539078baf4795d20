{{- include "ottla.prepare" . -}}
{{- range .Values.layout.pools }}
{{- $name := .pool.name }}
---
apiVersion: apps/v1
kind: StatefulSet
{{ include "ottla.metadata" (dict "root" . "name" $name "component" "broker") }}
spec:
  replicas: {{ int .Values.replicaCount }}
  serviceName: {{ include "ottla.headless" . }}
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  updateStrategy:
    {{- toYaml .Values.updateStrategy | nindent 4 }}
  selector:
    matchLabels:
      {{- include "ottla.statefulSetSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "ottla.poolSelector" . | fromYaml) .Values.podLabels .Values.commonLabels | toYaml | nindent 8 }}
      annotations:
        {{- if not .Values.existingConfigmap }}
        checksum/config: {{ include "ottla.properties" . | sha256sum }}
        {{- end }}
        {{- if include "ottla.hasSasl" . }}
        checksum/users: {{ .Values.sasl | toJson | sha256sum }}
        {{- end }}
        {{- with merge (deepCopy .Values.podAnnotations) .Values.commonAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- with include "ottla.pullSecrets" . }}
      {{- . | nindent 6 }}
      {{- end }}
      serviceAccountName: {{ include "ottla.serviceAccount" . }}
      automountServiceAccountToken: {{ .Values.serviceAccount.automountServiceAccountToken }}
      # Otherwise a Service named kafka injects variables such as KAFKA_PORT=tcp://... into the environment.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add (int .Values.terminationGracePeriodSeconds) (include "ottla.guardSeconds" . | int) }}
      {{- with include "ottla.placement" . }}
      {{- . | nindent 6 }}
      {{- end }}
      {{- if .Values.podSecurityContext.enabled }}
      securityContext:
        {{- include "ottla.securityContext" (dict "root" . "context" .Values.podSecurityContext) | nindent 8 }}
      {{- end }}
      {{- if or .Values.initContainers (include "ottla.hasRack" .) }}
      initContainers:
        {{- with .Values.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
        {{- if include "ottla.hasRack" . }}
        {{- include "ottla.rackContainer" . | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        - name: kafka
          {{- include "ottla.container" . | nindent 10 }}
        {{- with .Values.sidecars }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ default $name .Values.existingConfigmap }}
        # Scratch space for shells and tools run with kubectl exec.
        - name: tmp
          emptyDir:
            sizeLimit: 16Mi
        {{- with include "ottla.certificateVolume" . | trim }}
        {{- . | nindent 8 }}
        {{- end }}
        {{- if include "ottla.clientsCaListeners" . | fromJsonArray }}
        # The reconciler creates the clients CA, and the broker loads it when it appears.
        - name: trust
          projected:
            sources:
              - secret: { name: {{ include "ottla.certificateSecret" . }}, items: [{ key: ca.crt, path: ca.crt }] }
              - secret: { name: {{ include "ottla.reconciledCluster" . }}-clients-ca-cert, items: [{ key: ca.crt, path: clients-ca.crt }], optional: true }
        {{- end }}
        {{- if include "ottla.hasRack" . }}
        {{- include "ottla.rackVolumes" . | nindent 8 }}
        {{- end }}
        {{- with .Values.bucket.encryptionSecret }}
        - name: backup-keys
          secret: { secretName: {{ quote . }} }
        {{- end }}
        {{- with include "ottla.mirrorSecrets" . }}
        - name: mirrors
          projected:
            sources:
              {{- . | nindent 14 }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- else if .Values.persistence.existingClaim }}
        - name: data
          persistentVolumeClaim:
            claimName: {{ .Values.persistence.existingClaim }}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) }}
  {{- with .Values.persistentVolumeClaimRetentionPolicy }}
  {{- if .enabled }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: {{ .whenDeleted }}
    whenScaled: {{ .whenScaled }}
  {{- end }}
  {{- end }}
  volumeClaimTemplates:
    {{- include "ottla.volumeClaimTemplate" . | nindent 4 }}
  {{- end }}
{{- end }}
