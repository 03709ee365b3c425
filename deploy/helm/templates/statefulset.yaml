{{- $name := include "ledgerkv.name" . -}}
{{- $scheme := include "ledgerkv.usesTLS" . | empty | ternary "HTTP" "HTTPS" -}}
{{- /* A cached answer of DNS may be the pod's previous address. Certificates name the Service, but not 127.0.0.1. */ -}}
{{- $certificates := include "ledgerkv.certificates" . -}}
{{- $self := empty $certificates | ternary "127.0.0.1" (printf "%s.%s.svc" $name .Release.Namespace) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ empty (.Values.recovery).action | ternary (include "ledgerkv.replicas" .) 0 }}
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
      # A node hands over its vote and leadership, waits for the copies of its stores, and archives its last writes.
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 900 | int }}
      {{- include "ledgerkv.pod" . | nindent 6 }}
      {{- if $certificates }}
      hostAliases: [{ip: 127.0.0.1, hostnames: [{{ $self }}]}]
      {{- end }}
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
          {{- if .Values.voters }}
          args: [server, --dir=/data/node, --config=/etc/ledgerkv/node.json, --id=$(POD)]
          {{- else }}
          args: [server, --dir=/data/node, --config=/etc/ledgerkv/$(POD).json]
          {{- end }}
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: LEDGERKV_ENDPOINTS   # for commands in kubectl exec, even if no pod is ready
              value: {{ $self }}:7411
            {{- if .Values.clusterSecretName }}
            - name: LEDGERKV_SECRET_FILE   # for the same commands
              value: /cluster-secret/secret
            {{- end }}
            {{- if .Values.insecure }}
            - name: LEDGERKV_INSECURE   # --insecure, in a form that older images ignore
              value: "true"
            {{- end }}
            {{- with .Values.metricsSecretName }}
            - name: LEDGERKV_METRICS_TOKEN
              valueFrom: {secretKeyRef: {name: {{ . | quote }}, key: token}}
            {{- end }}
            {{- $zone := hasKey .Values "zoneLabel" | ternary .Values.zoneLabel "topology.kubernetes.io/zone" }}
            {{- if .Values.restartsInPlace }}
            - name: LEDGERKV_SERVER_RESTARTS_IN_PLACE   # --restarts-in-place, in a form that older images ignore
              value: "true"
            {{- end }}
            {{- if .Values.voters }}
            - name: LEDGERKV_SERVER_ZONE
              valueFrom: {fieldRef: {fieldPath: {{ empty $zone | ternary "spec.nodeName" (printf "metadata.labels['%s']" $zone) | quote }}}}
            {{- end }}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: client, containerPort: 7411}
            - {name: peer, containerPort: 7412}
            - {name: admin, containerPort: 7413}
            {{- if .Values.etcd.enabled }}
            - {name: etcd, containerPort: 2379}
            {{- end }}
          {{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
          lifecycle: {preStop: {sleep: {seconds: 3}}}   # serve until the Service has dropped the pod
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
        {{- include "ledgerkv.claim" (include "ledgerkv.templateStorage" . | fromJson) | nindent 8 }}
