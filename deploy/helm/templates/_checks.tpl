{{/*
These templates compare the values with the installed ConfigMap, which is empty at the installation.
Each takes a list of the root and that ConfigMap, and returns an annotation for the next upgrade.
*/}}

{{/* Returns how many pods may still be members, and fails unless a majority of them will run. */}}
{{- define "ledgerkv.members" -}}
{{- $root := first . -}}
{{- $replicas := int $root.Values.replicas -}}
{{- $before := last . | dig "metadata" "annotations" "members" (last . | dig "data" dict | len) -}}
{{- $members := $replicas -}}
{{- $absent := list -}}
{{- range $i := max $before $replicas | int | until -}}
  {{- $pod := printf "%s-%d" (include "ledgerkv.name" $root) $i -}}
  {{- $removed := has $pod ($root.Values.removedMembers | default list) -}}
  {{- if and $removed (lt $i $replicas) -}}
    {{- fail (printf "%s runs with replicas=%d; take it out of removedMembers" $pod $replicas) -}}
  {{- else if and (not $removed) (ge $i $replicas) -}}
    {{- $absent = append $absent $pod -}}
    {{- $members = add1 $i -}}
  {{- end -}}
{{- end -}}
{{- if ge (len $absent) $replicas -}}
  {{- fail (printf "replicas=%d would lose the majority; first run \"ledgerkv member remove\" for each of these pods, and then set removedMembers={%s}" $replicas (join "," $absent)) -}}
{{- end -}}
{{- $members -}}
{{- end }}

{{/* Returns voters, and fails unless every pod that may vote now could still run. */}}
{{- define "ledgerkv.voters" -}}
{{- $voters := (first .).Values.voters | int -}}
{{- $replicas := include "ledgerkv.replicas" (first .) | int -}}
{{- $before := last . | dig "metadata" "annotations" "members" (last . | dig "data" dict | len) | int -}}
{{- if lt $replicas $voters -}}
  {{- fail (printf "replicas is %d, and cannot be less than voters (%d)" $replicas $voters) -}}
{{- else if lt $replicas $before -}}
  {{- fail (printf "%d pods may still vote, so replicas=%d could lose the majority; lower voters first, and replicas once all pods are ready" $before $replicas) -}}
{{- end -}}
{{- $voters -}}
{{- end }}

{{/* Returns "" while the cluster runs, "stop", or the pod that is rebuilt. It fails if a step was skipped. */}}
{{- define "ledgerkv.recovery" -}}
{{- $root := first . -}}
{{- $name := include "ledgerkv.name" $root -}}
{{- $r := $root.Values.recovery | default dict -}}
{{- $before := last . | dig "metadata" "annotations" "recovery" "" -}}
{{- if has $r.action (list "restore" "recover") -}}
  {{- if and (last .) (not $before) }}{{ fail "the cluster is running; first upgrade with recovery.action=stop" }}{{ end -}}
  {{- printf "%s-%d" $name (int $r.pod) -}}
{{- else if $r.action -}}
  stop
{{- else if or $r.time $r.args -}}
  {{- fail "recovery has settings but no action; to start the cluster, set recovery.time= and recovery.args=null" -}}
{{- else if and $before (ne $before "stop") -}}
  {{- range $i := include "ledgerkv.replicas" $root | int | until -}}
    {{- $pod := printf "%s-%d" $name $i -}}
    {{- if and (ne $pod $before) (lookup "v1" "PersistentVolumeClaim" $root.Release.Namespace (print "data-" $pod)) -}}
      {{- fail (printf "the claim data-%s still belongs to the old cluster; if the Job succeeded, delete every claim but data-%s; otherwise go back to recovery.action=stop" $pod $before) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}
