{{/* Returns the bytes of a quantity such as 20Gi, because Kubernetes may store it in another unit. */}}
{{- define "ledgerkv.bytes" -}}
{{- $unit := regexFind "[kKMGTPE]i?$" . -}}
{{- $bytes := trimSuffix $unit . | float64 -}}
{{- range get (dict "K" 1 "M" 2 "G" 3 "T" 4 "P" 5 "E" 6) (trunc 1 $unit | upper) | default 0 | until -}}
  {{- $bytes = mulf $bytes (hasSuffix "i" $unit | ternary 1024 1000) -}}
{{- end -}}
{{- int64 $bytes -}}
{{- end }}

{{/*
Returns, as JSON, the size and className of the StatefulSet's claim template. Kubernetes refuses to
change those, so an installed StatefulSet keeps its own.
*/}}
{{- define "ledgerkv.templateStorage" -}}
{{- $storage := .Values.storage -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "ledgerkv.name" .) -}}
{{- range dig "spec" "volumeClaimTemplates" list $installed -}}
  {{- if eq .metadata.name "data" -}}
    {{- $storage = dict "size" .spec.resources.requests.storage "className" .spec.storageClassName -}}
  {{- end -}}
{{- end -}}
{{- toJson $storage -}}
{{- end }}

{{/* Returns the spec of a claim. Takes size and className. */}}
{{- define "ledgerkv.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ . | quote }}
{{- end }}
resources:
  requests: {storage: {{ .size | quote }}}
{{- end }}

{{/* Returns the commands that apply storage to what Helm can't change: the claims and their template. */}}
{{- define "ledgerkv.storageNotes" -}}
{{- $name := include "ledgerkv.name" . -}}
{{- $size := .Values.storage.size -}}
{{- $bytes := include "ledgerkv.bytes" $size | int64 -}}
{{- $small := list -}}
{{- range until (include "ledgerkv.replicas" . | int) -}}
  {{- with lookup "v1" "PersistentVolumeClaim" $.Release.Namespace (printf "data-%s-%d" $name .) -}}
    {{- if lt (dig "spec" "resources" "requests" "storage" $size . | include "ledgerkv.bytes" | int64) $bytes -}}
      {{- $small = append $small .metadata.name -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with $small }}

THE VOLUMES HAVE NOT GROWN YET. To grow them to {{ $size }}, run:

  kubectl patch pvc --namespace {{ $.Release.Namespace }} {{ join " " . }} --patch '{"spec":{"resources":{"requests":{"storage":"{{ $size }}"}}}}'
{{- end -}}
{{- $kept := include "ledgerkv.templateStorage" . | fromJson -}}
{{- $sameSize := eq (include "ledgerkv.bytes" $kept.size | int64) $bytes -}}
{{- $sameClass := eq ($kept.className | default "") (.Values.storage.className | default "") -}}
{{- if not (and $sameSize $sameClass) }}

New volumes still get {{ $kept.size }} of {{ $kept.className | default "the default class" }}. To change that, run this, and repeat the upgrade. No pod restarts.

  kubectl delete statefulset --namespace {{ .Release.Namespace }} {{ $name }} --cascade=orphan
{{- end -}}
{{- end }}
