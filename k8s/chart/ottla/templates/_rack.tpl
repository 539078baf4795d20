{{/* Sets broker.rack from a label of the pod's node. An init container reads it, so the broker itself gets no token. */}}

{{/* Takes a pool. */}}
{{- define "ottla.hasRack" -}}
{{- if and .Values.rack.enabled .pool.hasBrokers }}yes{{ end -}}
{{- end }}

{{- define "ottla.rackContainer" -}}
- name: rack
  image: {{ include "ottla.image" . | quote }}
  imagePullPolicy: {{ .Values.image.pullPolicy }}
  command: [/bin/sh, -ec, 'ottla kubernetes node-label "$NODE_NAME" "$LABEL" --service-account /account > /rack/name']
  env:
    - { name: LABEL, value: {{ quote .Values.rack.topologyKey }} }
    - name: NODE_NAME
      valueFrom: { fieldRef: { fieldPath: spec.nodeName } }
  terminationMessagePolicy: FallbackToLogsOnError
  resources:
    {{- include "ottla.resources" (dict "resources" .Values.resources "defaultLimit" "64Mi") | nindent 4 }}
  {{- if .Values.containerSecurityContext.enabled }}
  securityContext:
    {{- include "ottla.securityContext" (dict "root" . "context" .Values.containerSecurityContext) | nindent 4 }}
  {{- end }}
  volumeMounts:
    - { name: rack, mountPath: /rack }
    - { name: rack-account, mountPath: /account, readOnly: true }
{{- end }}

{{- define "ottla.rackVolumes" -}}
- { name: rack, emptyDir: {} }
- name: rack-account
  projected:
    sources:
      - serviceAccountToken: { path: token }
      - configMap: { name: kube-root-ca.crt }
{{- end }}

{{/* A JSON list of problems with the rack values of a pool. */}}
{{- define "ottla.problems.rack" -}}
{{- $problems := list -}}
{{- if include "ottla.hasRack" . -}}
  {{- if regexMatch "(?m)^\\s*broker\\.rack\\b" (include "ottla.userProperties" .) -}}
    {{- $problems = append $problems "rack.enabled: the configuration sets broker.rack too; remove either" -}}
  {{- end -}}
  {{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.allowExternalEgress) (not .Values.networkPolicy.extraEgress) -}}
    {{- $problems = append $problems "rack.enabled: the pods could not reach the API server; add a rule for it to networkPolicy.extraEgress" -}}
  {{- end -}}
{{- end -}}
{{ toJson $problems }}
{{- end }}
