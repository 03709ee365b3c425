{{- $name := include "ledgerkv.name" . -}}
{{- $scheme := empty .Values.tls.secretName | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ empty (.Values.recovery).action | ternary .Values.replicas 0 }}
  podManagementPolicy: Parallel    # after a power cut, no node becomes ready without others
  updateStrategy: {type: {{ .Values.updateStrategy }}}
  selector:
    matchLabels: {{- include "ledgerkv.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "ledgerkv.labels" . | nindent 8 }}
      annotations:
        checksum/settings: {{ print (include "ledgerkv.settings" .) .Values.tls.sharedCertificate | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      terminationGracePeriodSeconds: 60
      {{- include "ledgerkv.pod" . | nindent 6 }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "ledgerkv.selector" . | fromYaml)) }}
      affinity:
        podAntiAffinity:
          {{- if .Values.separateMachines }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $apart }}}]
          {{- end }}
      containers:
        - name: ledgerkv
          {{- include "ledgerkv.container" . | nindent 10 }}
          args: [server, --dir=/data/node, --config=/etc/ledgerkv/$(POD).json]
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: LEDGERKV_ENDPOINTS   # for commands in kubectl exec, even if no pod is ready
              value: $(POD).{{ include "ledgerkv.domain" . }}:7411
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: client, containerPort: 7411}
            - {name: peer, containerPort: 7412}
            - {name: admin, containerPort: 7413}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: admin, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
      volumes:
        {{- include "ledgerkv.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "ledgerkv.claim" . | nindent 8 }}
