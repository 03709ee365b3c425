{{/*
What the nodes' pods and the recovery Job share. Some values are read as (.Values.a).b, because
"helm upgrade --reuse-values" omits the defaults that the installed chart did not have.
*/}}

{{- define "ledgerkv.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (empty .create | ternary "" (include "ledgerkv.name" $)) }}{{ end -}}
{{- end }}

{{/* The Secret with the archive's private keys, which only a pod that may restore gets. */}}
{{- define "ledgerkv.identity" -}}
{{- if or .Values.backup.restoreIfEmpty (eq ((.Values.recovery).action | default "") "restore") -}}
{{- .Values.backup.identitySecretName | default "" -}}
{{- end -}}
{{- end }}

{{- define "ledgerkv.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- with include "ledgerkv.serviceAccount" . }}
serviceAccountName: {{ . | quote }}
{{- end }}
{{- end }}

{{- define "ledgerkv.container" -}}
{{- $tag := required "set image.tag to the version that you built" .Values.image.tag -}}
{{- /* Helm reads a tag of digits as a float, which would be printed with an exponent. */ -}}
image: "{{ .Values.image.repository }}:{{ kindIs "string" $tag | ternary $tag (int64 $tag) }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.backup.secretName }}
envFrom: [{secretRef: {name: {{ . | quote }}}}]
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
volumeMounts:
  - {name: data, mountPath: /data}
  - {name: tmp, mountPath: /tmp}
  - {name: config, mountPath: /etc/ledgerkv, readOnly: true}
  {{- if .Values.tls.secretName }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- if .Values.clusterSecretName }}
  - {name: cluster-secret, mountPath: /cluster-secret, readOnly: true}
  {{- end }}
  {{- if .Values.backup.claimName }}
  - {name: backup, mountPath: /backup}
  {{- end }}
  {{- if include "ledgerkv.identity" . }}
  - {name: identity, mountPath: /identity, readOnly: true}
  {{- end }}
{{- end }}

{{- define "ledgerkv.volumes" -}}
- {name: tmp, emptyDir: {}}
- {name: config, configMap: {name: {{ include "ledgerkv.name" . }}}}
{{- with .Values.tls.secretName }}
- {name: tls, secret: {secretName: {{ . | quote }}, defaultMode: 288}}   # 0440
{{- end }}
{{- with .Values.clusterSecretName }}
- {name: cluster-secret, secret: {secretName: {{ . | quote }}, defaultMode: 288}}
{{- end }}
{{- with .Values.backup.claimName }}
- {name: backup, persistentVolumeClaim: {claimName: {{ . | quote }}}}
{{- end }}
{{- with include "ledgerkv.identity" . }}
- {name: identity, secret: {secretName: {{ . | quote }}, defaultMode: 288}}
{{- end }}
{{- end }}
