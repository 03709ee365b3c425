{{/* Returns "true" if the nodes have a secret or certificates, and "" otherwise. */}}
{{- define "ledgerkv.usesTLS" -}}
{{- if or .Values.clusterSecretName .Values.tls.secretName }}true{{ end -}}
{{- end }}

{{/*
Fails unless the values ask for either TLS or none. Also fails if the new pods could not reach the running ones: between
no TLS and required TLS, a release has to accept both. Takes a list of the root and the installed ConfigMap.
*/}}
{{- define "ledgerkv.checkSecurity" -}}
{{- $root := first . -}}
{{- $usesTLS := include "ledgerkv.usesTLS" $root -}}
{{- $enforcesTLS := and $usesTLS (not ($root.Values.config.tls).accept_plain) -}}
{{- $installedPlain := false -}}
{{- $installedEnforcesTLS := false -}}
{{- range last . | dig "data" dict -}}
  {{- $c := fromJson . -}}
  {{- $installedPlain = not (or $c.secret_file $c.tls) -}}
  {{- $installedEnforcesTLS = not (or $installedPlain ($c.tls).accept_plain) -}}
{{- end -}}
{{- if and $installedEnforcesTLS (not $usesTLS) -}}
  {{- fail "this release requires TLS, so a pod without it could not reach the others; keep its clusterSecretName or tls.secretName, which \"helm get values\" shows, or see \"Undo the move\" in docs/operations/kubernetes.md" -}}
{{- else if not (or $usesTLS $root.Values.insecure) -}}
  {{- if $installedPlain -}}
    {{- fail "this release runs without TLS, so every pod that reaches it can read and change all data; upgrade with insecure=true, and then see \"Move to a secret\" in docs/operations/kubernetes.md" -}}
  {{- end -}}
  {{- fail "the nodes need a secret: run \"ledgerkv secret | kubectl create secret generic ledgerkv-secret --from-file secret=/dev/stdin\", and set clusterSecretName=ledgerkv-secret; or set tls.secretName for certificates, or insecure=true to let every pod read and change all data" -}}
{{- else if and $enforcesTLS $installedPlain -}}
  {{- fail "this release runs without TLS, so a pod that requires it could not reach the others; first upgrade with config.tls.accept_plain=true, as in \"Move to a secret\" in docs/operations/kubernetes.md" -}}
{{- else if and $usesTLS $root.Values.insecure -}}
  {{- /* Left set, it would let a later upgrade that loses the Secret's name open the cluster. */ -}}
  {{- fail "the nodes have a secret or certificates, so set insecure=false" -}}
{{- end -}}
{{- end }}
