{{- include "ottla.prepare" . -}}
{{- /*
The CRDs are not in crds/, which would make every installation need rights on the whole cluster. One that exists is rendered only if
this release installed it. Their annotations keep Helm and Argo CD from deleting them, and with them every resource.
*/ -}}
{{- if and .Values.reconciler.enabled .Values.reconciler.installCrds -}}
{{- range $text := .Files.Get "files/crds.yaml" | splitList "\n---\n" }}
{{- $crd := fromYaml $text }}
{{- $isServed := false }}
{{- range list "v1" "v1beta2" }}
{{- $isServed = or $isServed ($.Capabilities.APIVersions.Has (printf "kafka.strimzi.io/%s/%s" . $crd.spec.names.kind)) }}
{{- end }}
{{- $isOwn := false }}
{{- if $isServed }}
{{- $annotations := lookup $crd.apiVersion $crd.kind "" $crd.metadata.name | dig "metadata" "annotations" dict }}
{{- $isOwn = and (eq (get $annotations "meta.helm.sh/release-name") $.Release.Name) (eq (get $annotations "meta.helm.sh/release-namespace") $.Release.Namespace) }}
{{- end }}
{{- if or $isOwn (not $isServed) }}
---
{{ trim $text }}
{{- end }}
{{- end }}
{{- end }}
