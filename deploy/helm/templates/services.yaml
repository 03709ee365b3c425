{{- $name := include "ledgerkv.name" . -}}
# Gives each pod a name before it is ready, because the nodes need each other to become ready.
# With voters, its own name is the seed.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ledgerkv.selector" . | nindent 4 }}
  ports:
    - {name: peer, port: 7412, targetPort: peer}
    - {name: admin, port: 7413, targetPort: admin}
---
# Leads clients to a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
spec:
  selector: {{- include "ledgerkv.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 7411, targetPort: client}
    {{- if .Values.etcd.enabled }}
    - {name: etcd, port: 2379, targetPort: etcd}
    {{- end }}
