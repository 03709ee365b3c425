{{- if .Values.serviceMonitor.enabled }}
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
      {{- if include "ledgerkv.certificates" . }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ledgerkv.name" $ }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ .Values.tls.secretName | quote }}, key: ca.crt}
      {{- else if .Values.clusterSecretName }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true}   # no Secret has the CA, and Prometheus sends no credentials
      {{- end }}
{{- end }}
