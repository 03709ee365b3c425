{{- if .Values.serviceMonitor.enabled }}
{{- $open := eq ((.Values.config.admin_access).metrics | default "") "open" }}
{{- if and (include "ledgerkv.usesTLS" .) (not .Values.metricsSecretName) (not $open) }}
{{- fail "with TLS, the ServiceMonitor needs a token: run 'kubectl create secret generic ledgerkv-metrics --from-literal token=\"$(ledgerkv secret)\"', and set metricsSecretName=ledgerkv-metrics" }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "ledgerkv.name" . }}
  labels: {{- merge (include "ledgerkv.labels" . | fromYaml) .Values.serviceMonitor.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "ledgerkv.selector" . | nindent 6 }}
  endpoints:
    - port: admin
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:   # The alerts know a node by its instance, and a recreated pod has a new address.
        - action: replace
          sourceLabels: [__meta_kubernetes_namespace, __meta_kubernetes_pod_name]
          separator: /
          targetLabel: instance
      {{- with .Values.metricsSecretName }}
      authorization:
        credentials: {name: {{ . | quote }}, key: token}
      {{- end }}
      {{- if include "ledgerkv.certificates" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ledgerkv.name" $ }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ .Values.tls.secretName | quote }}, key: ca.crt}
      {{- else if .Values.clusterSecretName }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true}   # no Secret has the CA, and the token reads only metrics
      {{- end }}
{{- end }}
