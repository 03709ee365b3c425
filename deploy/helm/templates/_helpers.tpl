{{/* The name of the StatefulSet. A pod's name is its node ID, which has a limited length. */}}
{{- define "ledgerkv.name" -}}
{{- $name := contains "ledgerkv" .Release.Name | ternary .Release.Name (print .Release.Name "-ledgerkv") -}}
{{- if gt (len $name) 50 }}{{ fail (printf "the name %s has more than 50 characters; use a shorter release name" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{/* The domain in which each pod has a name. */}}
{{- define "ledgerkv.domain" -}}
{{ include "ledgerkv.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "ledgerkv.selector" -}}
app.kubernetes.io/name: ledgerkv
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ledgerkv.labels" -}}
{{ include "ledgerkv.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The Secret with the nodes' own certificates, or "" if they have none from files. */}}
{{- define "ledgerkv.certificates" -}}
{{- if not .Values.tls.onlyCA }}{{ .Values.tls.secretName }}{{ end -}}
{{- end }}

{{/* The settings that all nodes share, as JSON. */}}
{{- define "ledgerkv.settings" -}}
{{- $c := dict "cluster" (include "ledgerkv.name" .) "groups" .Values.groups "allow_join" true -}}
{{- $c = merge $c (dict "client" "0.0.0.0:7411" "peer" "0.0.0.0:7412" "admin" "0.0.0.0:7413") -}}
{{- if .Values.clusterSecretName -}}
{{- $_ := set $c "secret_file" "/cluster-secret/secret" -}}
{{- if not (include "ledgerkv.certificates" .) }}{{ $_ := unset $c "allow_join" }}{{ end -}}
{{- end -}}
{{- if .Values.tls.onlyCA -}}
{{- if not (and .Values.clusterSecretName .Values.tls.secretName) }}{{ fail "tls.onlyCA needs clusterSecretName and tls.secretName" }}{{ end -}}
{{- $_ := set $c "tls" (dict "ca" "/tls/ca.crt") -}}
{{- end -}}
{{- with .Values.voters -}}
{{- if not $.Values.clusterSecretName }}{{ fail "voters needs clusterSecretName, a Secret with the output of \"ledgerkv secret\" as the key \"secret\"" }}{{ end -}}
{{- if include "ledgerkv.certificates" $ }}{{ fail "with voters, clients reach pods by addresses that their certificates lack; first set tls.onlyCA=true" }}{{ end -}}
{{- $_ := set $c "voters" (int .) -}}
{{- $_ := set $c "seeds" (list (print (include "ledgerkv.domain" $) ":7412")) -}}
{{- end -}}
{{- if .Values.etcd.enabled }}{{ $_ := set $c "etcd" "0.0.0.0:2379" }}{{ end -}}
{{- with .Values.backup -}}
{{- if and .to .claimName }}{{ fail "set backup.to or backup.claimName, not both" }}{{ end -}}
{{- if and .to (not (contains "://" .to)) }}{{ fail "backup.to must be a URL; for a directory, set backup.claimName" }}{{ end -}}
{{- if or .to .claimName -}}
{{- $archive := dict "to" (.to | default "/backup") "interval" .interval "recipients" .recipients -}}
{{- with .keep }}{{ $_ := set $archive "keep" . }}{{ end -}}
{{- if .restoreIfEmpty -}}
{{- if and .recipients (not .identitySecretName) }}{{ fail "backup.restoreIfEmpty needs backup.identitySecretName to decrypt the archive" }}{{ end -}}
{{- $_ := set $archive "restore_if_empty" true -}}
{{- if .identitySecretName }}{{ $_ := set $archive "identity_file" "/identity/key.txt" }}{{ end -}}
{{- end -}}
{{- $_ := set $c "archive" $archive -}}
{{- else if .restoreIfEmpty -}}
{{- fail "backup.restoreIfEmpty needs backup.to or backup.claimName" -}}
{{- end -}}
{{- end -}}
{{- range list "id" "cluster" "cluster_id" "groups" "peers" "seeds" "join" "rejoin" "client" "peer" "admin" "etcd" "voters" "secret_file" -}}
{{- if hasKey $.Values.config . }}{{ fail (printf "config.%s is set by the chart" .) }}{{ end -}}
{{- end -}}
{{- $c = mergeOverwrite $c (deepCopy .Values.config) -}}
{{- /* A node without TLS refuses any setting of it, and "helm upgrade --reuse-values" can't remove one. */ -}}
{{- if .Values.insecure }}{{ $_ := unset $c "tls" }}{{ end -}}
{{- toJson $c -}}
{{- end }}
