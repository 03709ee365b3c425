{{- /*
Helm can't change the number of pods once another client has set it, and would fail in the middle of the upgrade.

To stop the nodes, a hook replaces the StatefulSet with one that only Helm has written. The claims stay. That would be
an outage for any other change, so the chart refuses it beforehand.
*/ -}}
{{- $name := include "ledgerkv.name" . -}}
{{- $installed := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if include "ledgerkv.scaledByOther" $installed -}}
{{- $set := include (print .Template.BasePath "/statefulset.yaml") . | fromYaml -}}
{{- $keepsClaims := ne (dig "spec" "persistentVolumeClaimRetentionPolicy" "whenDeleted" "" $installed) "Delete" -}}
{{- if and (.Values.recovery).action $keepsClaims -}}
{{- $_ := set $set.metadata "annotations" (dict "helm.sh/hook" "pre-upgrade" "helm.sh/hook-delete-policy" "before-hook-creation" "meta.helm.sh/release-name" .Release.Name "meta.helm.sh/release-namespace" .Release.Namespace) -}}
{{ toYaml $set }}
{{- else if ne (int $set.spec.replicas) (int $installed.spec.replicas) -}}
{{- /* The checks of the number come first, so that the advice can't lose the majority. */ -}}
{{- $_ := include (print .Template.BasePath "/config.yaml") . -}}
{{- fail (printf "another client has scaled the StatefulSet, so Helm can't change its replicas from %d to %d; first run: kubectl scale statefulset --namespace %s %s --replicas %[2]d" (int $installed.spec.replicas) (int $set.spec.replicas) .Release.Namespace $name) -}}
{{- end -}}
{{- end }}
