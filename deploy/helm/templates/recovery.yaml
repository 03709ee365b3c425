{{- /*
A Job restores or recovers one pod's volume while the StatefulSet has no pods. So no restart of a
node can repeat it, and the cluster cannot run with the value left set.
*/ -}}
{{- if has (.Values.recovery).action (list "restore" "recover") -}}
{{- $r := .Values.recovery -}}
{{- $name := include "ledgerkv.name" . -}}
{{- $pod := printf "%s-%d" $name (int $r.pod) -}}
{{- if ge (int $r.pod) (include "ledgerkv.replicas" . | int) }}{{ fail "recovery.pod must be less than replicas" }}{{ end -}}
{{- if not .Values.clusterID -}}
{{- fail "set clusterID to the lost cluster's ID, which \"ledgerkv status\" and \"ledgerkv backup list\" show, so that the other pods cannot found an empty cluster" -}}
{{- end -}}
{{- $args := list "recover" "/data/node" -}}
{{- if eq $r.action "restore" -}}
{{- $archive := include "ledgerkv.settings" . | fromJson | dig "archive" "to" "" | required "a restore needs backup.to or backup.claimName" -}}
{{- $args = list "backup" "restore" $archive "--dir=/data/node" (printf "--config=/etc/ledgerkv/%s.json" $pod) -}}
{{- with $r.time }}{{ $args = append $args (print "--time=" .) }}{{ end -}}
{{- if .Values.backup.identitySecretName }}{{ $args = append $args "--identity=/identity/key.txt" }}{{ end -}}
{{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (print "data-" $pod)) }}
# The StatefulSet uses this claim afterwards, so it must outlive the recovery.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: data-{{ $pod }}
  labels: {{- include "ledgerkv.selector" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
spec: {{- include "ledgerkv.claim" .Values.storage | nindent 2 }}
{{- end }}
{{- else if $r.time }}
{{- fail "recovery.time applies only to recovery.action=restore" }}
{{- end }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-recovery
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade   # Helm waits for it, and a rollback does not run it
spec:
  backoffLimit: 2
  template:
    metadata:
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      restartPolicy: Never
      {{- include "ledgerkv.pod" . | nindent 6 }}
      containers:
        - name: ledgerkv
          args: {{ concat $args ($r.args | default list) | toJson }}
          env:
            - {name: POD, value: {{ $pod }}}
            {{- with .Values.env }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- include "ledgerkv.container" . | nindent 10 }}
      volumes:
        - {name: data, persistentVolumeClaim: {claimName: data-{{ $pod }}}}
        {{- include "ledgerkv.volumes" . | nindent 8 }}
{{- end }}
