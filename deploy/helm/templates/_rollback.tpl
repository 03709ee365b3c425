{{/*
A rollback renders nothing, so the checks of an upgrade don't see it. But Helm first runs the
pre-rollback hooks of the revision that it returns to, and changes nothing if one fails.

So each revision has a hook that creates a ConfigMap, named for the revision's size. The installed
revision occupies the names of the sizes that are unsafe now, with immutable ConfigMaps. This needs
no pod and no rights outside the namespace. Helm's error shows only the name, so that gives the reason.

A revision without TLS has names of its own. A revision that requires TLS occupies them for up to 9 members.

A revision has only one hook, because Helm would leave the earlier ones behind if a later one failed.
*/}}

{{/* Takes a list of the root and the number of pods that may be members or, with voters, may vote. */}}
{{- define "ledgerkv.rollbackGuard" -}}
{{- $root := first . -}}
{{- $members := last . | int -}}
{{- $replicas := include "ledgerkv.replicas" $root | int -}}
{{- $format := print (include "ledgerkv.name" $root) "-rollback-to-%d-%s-could-lose-the-majority" -}}
{{- $ifPlain := "-or-open-the-cluster" -}}
{{- $plain := print $format $ifPlain -}}
{{- $usesTLS := include "ledgerkv.usesTLS" $root -}}
{{- $own := printf (empty $usesTLS | ternary $plain $format) $members "members" -}}
{{- $unsafe := list -}}
{{- if $root.Values.voters -}}
  {{- $own = printf $format $replicas "replicas" -}}
  {{- range untilStep 1 $members 1 }}{{ $unsafe = append $unsafe (printf $format . "replicas") }}{{ end -}}
  {{- if $root.Values.adopted -}}
    {{- /* Any pod may vote by now, so the cluster can't return to a fixed list of members. */ -}}
    {{- range until $replicas }}{{ $unsafe = append $unsafe (printf $format (add1 .) "members") }}{{ end -}}
  {{- end -}}
{{- else -}}
  {{- /* Even where a majority would remain, the next upgrade would no longer know of the other members. */ -}}
  {{- range untilStep 1 $members 1 }}{{ $unsafe = append $unsafe (printf $format . "members") }}{{ end -}}
{{- end -}}
{{- /* A revision without TLS has no voters, so it is too small under the same rules as one with fixed members. */ -}}
{{- range $unsafe -}}
  {{- if contains "-members-could-" . }}{{ $unsafe = append $unsafe (print . $ifPlain) }}{{ end -}}
{{- end -}}
{{- if and $usesTLS (not ($root.Values.config.tls).accept_plain) -}}
  {{- range until 9 }}{{ $unsafe = append $unsafe (printf $plain (add1 .) "members") }}{{ end -}}
{{- end -}}
{{- range uniq $unsafe }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ . }}
  labels: {{- include "ledgerkv.labels" $root | nindent 4 }}
immutable: true
data:
  rollback: Refused. Run "helm rollback" to the deployed revision, and then change the values with "helm upgrade".
{{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $own }}
  labels: {{- include "ledgerkv.labels" $root | nindent 4 }}
  annotations:
    helm.sh/hook: pre-rollback
    helm.sh/hook-delete-policy: hook-succeeded   # the default would first delete what occupies the name
data:
  rollback: Allowed.
{{- end }}
