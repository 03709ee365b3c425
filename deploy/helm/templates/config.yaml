{{- /* Without voters each pod has its own file, so scaling restarts no pod. */ -}}
{{- $name := include "ledgerkv.name" . -}}
{{- $domain := include "ledgerkv.domain" . -}}
{{- $replicas := include "ledgerkv.replicas" . | int -}}
{{- $initial := int .Values.initialReplicas -}}
{{- $previous := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- include "ledgerkv.checkSecurity" (list . $previous) -}}
{{- if not .Values.voters -}}
{{- if dig "data" "node.json" "" $previous }}{{ fail "voters cannot return to 0, because any pod may vote by now" }}{{ end -}}
{{- if eq (mod $replicas 2) 0 -}}
{{- fail (printf "replicas is %d, and must be odd: an even number survives no more failures than one less" $replicas) -}}
{{- end -}}
{{- if gt $initial $replicas -}}
{{- fail (printf "replicas is %d, and cannot be less than initialReplicas (%d); in a new installation, lower both" $replicas $initial) -}}
{{- end -}}
{{- end -}}
{{- /* The nodes that started a cluster as peers refuse to start with another list. */ -}}
{{- $hasPeers := or (empty .Values.voters) (not (empty .Values.adopted)) -}}
{{- with $previous -}}
{{- $hadPeers := ne (dig "metadata" "annotations" "initial-replicas" "unknown" .) "0" -}}
{{- if ne $hadPeers $hasPeers }}{{ fail (printf "set adopted=%t, because the cluster was installed %s voters" $hadPeers (ternary "without" "with" $hadPeers)) }}{{ end -}}
{{- $installed := dig "metadata" "annotations" "initial-replicas" (toString $initial) . -}}
{{- if and $hasPeers (ne $installed (toString $initial)) }}{{ fail (printf "initialReplicas was %s at the installation, and cannot change" $installed) }}{{ end -}}
{{- end -}}
{{- $members := list -}}
{{- range $i := $hasPeers | ternary $initial 0 | max $replicas | int | until -}}
{{- $pod := printf "%s-%d" $name $i -}}
{{- $host := printf "%s.%s" $pod $domain -}}
{{- $members = append $members (dict "id" $pod "client" (print $host ":7411") "peer" (print $host ":7412") "admin" (print $host ":7413")) -}}
{{- end -}}
{{- $mayVote := include (empty .Values.voters | ternary "ledgerkv.members" "ledgerkv.voters") (list . $previous) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "ledgerkv.labels" . | nindent 4 }}
  annotations:
    initial-replicas: {{ $hasPeers | ternary $initial 0 | quote }}
    replicas: {{ int .Values.replicas | quote }}
    pods: {{ quote $replicas }}
    members: {{ quote $mayVote }}
    recovery: {{ include "ledgerkv.recovery" (list . $previous) | quote }}
data:
{{- if .Values.voters }}
{{- $c := include "ledgerkv.settings" . | fromJson }}
{{- with .Values.clusterID }}{{ $_ := set $c "cluster_id" . }}{{ end }}
{{- if $hasPeers }}{{ $_ := set $c "peers" (slice $members 0 $initial) }}{{ end }}
  node.json: | {{- toPrettyJson $c | nindent 4 }}
{{- /* The recovery Job reads a pod's own file, and so do pods that have not been replaced since voters was set. */}}
{{- range $members }}
  {{ .id }}.json: | {{- merge (dict "id" .id) $c | toPrettyJson | nindent 4 }}
{{- end }}
{{- else }}
{{- range $i, $member := $members }}
{{- $c := include "ledgerkv.settings" $ | fromJson }}
{{- $c = merge $c (dict "id" $member.id "rejoin" (gt $replicas 1)) }}
{{- $_ := set $c "peers" (slice $members 0 $initial) }}
{{- with $.Values.clusterID }}{{ $_ := set $c "cluster_id" . }}{{ end }}
{{- /* With seeds, initial members that have all lost their volumes start no second cluster, and join a restored one. */}}
{{- if or (gt $replicas $initial) (and $.Values.clusterID (gt $replicas 1)) }}
{{- $seeds := list }}
{{- range $members }}{{ $seeds = append $seeds .peer }}{{ end }}
{{- $_ := set $c "seeds" $seeds }}
{{- end }}
{{- if ge $i $initial }}
{{- $_ := set $c "peers" (list $member) }}
{{- /* An automatic restore needs every seed to take part, which a node that only joins does not. */}}
{{- $_ := set $c "join" (not (dig "archive" "restore_if_empty" false $c)) }}
{{- end }}
{{- if include "ledgerkv.certificates" $ }}
{{- $file := print "/tls/" ($.Values.tls.sharedCertificate | ternary "tls" $member.id) }}
{{- $c = merge $c (dict "tls" (dict "ca" "/tls/ca.crt" "cert" (print $file ".crt") "key" (print $file ".key"))) }}
{{- end }}
  {{ $member.id }}.json: | {{- toPrettyJson $c | nindent 4 }}
{{- end }}
{{- end }}
{{- include "ledgerkv.rollbackGuard" (list . $mayVote) }}
