{{- /* Refuses the changes that a running cluster cannot follow. It renders no object. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "slotwire.name" .) }}
{{- $hasTls := false }}
{{- range .spec.template.spec.volumes }}{{ $hasTls = or $hasTls (eq .name "tls") }}{{ end }}
{{- if ne $hasTls $.Values.tls.enabled }}
{{- fail "A rollout cannot change tls.enabled, because old and new nodes could not connect. Uninstall and install the release, which keeps its volumes and Secrets" }}
{{- end }}
{{- $removesShards := lt (int $.Values.shards) (dig "annotations" "slotwire/shards" "0" .metadata | int) }}
{{- if and $removesShards (ge (include "slotwire.podCount" $ | int) (int .spec.replicas)) }}
{{- fail "Shards are drained only when pods are removed. Lower `shards` in one upgrade, and raise `replicas` in the next" }}
{{- end }}
{{- $name := include "slotwire.name" $ }}
{{- $config := lookup "v1" "ConfigMap" $.Release.Namespace $name }}
{{- $wasSynchronous := dig "data" "directives.conf" "" $config | contains "sync-replication yes" }}
{{- $removesPods := lt (include "slotwire.podCount" $ | int) (int .spec.replicas) }}
{{- if and $wasSynchronous (not $.Values.syncReplication) $removesPods }}
{{- fail "Switching syncReplication off would also remove pods, while the nodes may still be synchronous. Switch it off on the nodes, set `replicas` to its current number, and remove the pods in a later upgrade" }}
{{- end }}
{{- end }}
