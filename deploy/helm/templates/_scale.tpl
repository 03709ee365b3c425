{{/*
With voters, "kubectl scale" or an autoscaler may change the number of pods. An upgrade keeps that number, also across
a stop, unless it changes the value replicas. The ConfigMap's annotations record the value and the number.
*/}}

{{/* Returns how many pods run while no recovery.action is set. */}}
{{- define "ledgerkv.replicas" -}}
{{- $name := include "ledgerkv.name" . -}}
{{- $pods := int .Values.replicas -}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- if and .Values.voters (dig "data" "node.json" "" $previous) -}}
  {{- $notes := $previous.metadata.annotations -}}
  {{- /* Without the annotation, the ConfigMap has node.json and a file for each pod. */ -}}
  {{- $before := $notes.replicas | default (sub (len $previous.data) 1) | int -}}
  {{- $scaled := $notes.pods | default $before -}}
  {{- if not $notes.recovery -}}
    {{- $scaled = lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" $scaled -}}
  {{- end -}}
  {{- if and (eq $before $pods) (ge (int $scaled) (int .Values.voters)) }}{{ $pods = int $scaled }}{{ end -}}
{{- end -}}
{{- $pods -}}
{{- end }}

{{/*
Takes the installed StatefulSet. Returns "true" if Helm can't change its number of pods: Helm 4 applies objects on the
server, which refuses to change a field that another client has set.
*/}}
{{- define "ledgerkv.scaledByOther" -}}
{{- $applied := false -}}
{{- $scaled := false -}}
{{- range dig "metadata" "managedFields" list . -}}
  {{- if eq .operation "Apply" -}}
    {{- $applied = true -}}
  {{- else if hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" -}}
    {{- $scaled = true -}}
  {{- end -}}
{{- end -}}
{{- if and $applied $scaled }}true{{ end -}}
{{- end }}
