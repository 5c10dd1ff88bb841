{{- /* Refuses the changes that a running cluster cannot follow. It renders no object. A rollback renders nothing,
     so rollback-checks.yaml repeats these checks. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "slotwire.name" .) }}
{{- if not (dig "labels" "app.kubernetes.io/component" "" .metadata) }}
{{- fail "The deployed chart is older than 0.6.0. Upgrade it to 0.6.0 first" }}
{{- end }}
{{- $hasTls := false }}
{{- range .spec.template.spec.volumes }}{{ $hasTls = or $hasTls (eq .name "tls") }}{{ end }}
{{- if ne $hasTls $.Values.tls.enabled }}
{{- fail "A rollout cannot change tls.enabled, because old and new nodes could not connect. Uninstall and install the release, which keeps its volumes and Secrets" }}
{{- end }}
{{- if ne (empty .spec.volumeClaimTemplates) (empty (include "slotwire.hasVolumes" $)) }}
{{- fail "An upgrade cannot change storage.enabled, because the volumes of a StatefulSet are immutable. Install another release" }}
{{- end }}
{{- $removesShards := lt (int $.Values.shards) (dig "annotations" "slotwire/shards" "0" .metadata | int) }}
{{- $removesPods := lt (include "slotwire.podCount" $ | int) (include "slotwire.deployedPods" $ | int) }}
{{- if and $removesShards (not $removesPods) }}
{{- fail (include "slotwire.refusal.shards" $) }}
{{- end }}
{{- $name := include "slotwire.name" $ }}
{{- $config := lookup "v1" "ConfigMap" $.Release.Namespace $name }}
{{- $wasSynchronous := dig "data" "directives.conf" "" $config | contains "sync-replication yes" }}
{{- if and $wasSynchronous (not $.Values.syncReplication) $removesPods }}
{{- fail (include "slotwire.refusal.sync" $) }}
{{- end }}
{{- $password := dict "value" "passwordSecret" "key" "password" "new" ($.Values.passwordSecret | default $name) }}
{{- range (first .spec.template.spec.containers).env }}
{{- if eq .name "SLOTWIRE_PASSWORD" }}{{ $password = set $password "old" (dig "valueFrom" "secretKeyRef" "name" "" .) }}{{ end }}
{{- end }}
{{- $bus := dict "value" "clusterSecret" "key" "secret" "new" ($.Values.clusterSecret | default (print $name "-bus")) }}
{{- $tls := dict "value" "tls.existingSecret" "key" "ca.crt" "new" ($.Values.tls.existingSecret | default (print $name "-tls")) }}
{{- range .spec.template.spec.volumes }}
{{- if eq .name "bus" }}{{ $bus = set $bus "old" (dig "secret" "secretName" "" .) }}{{ end }}
{{- if eq .name "tls" }}{{ $tls = set $tls "old" (dig "secret" "secretName" "" .) }}{{ end }}
{{- end }}
{{- range $secret := list $password $bus $tls }}
{{- if and $secret.old (ne $secret.old $secret.new) }}
{{- $old := lookup "v1" "Secret" $.Release.Namespace $secret.old | dig "data" $secret.key "" }}
{{- $new := lookup "v1" "Secret" $.Release.Namespace $secret.new | dig "data" $secret.key "" }}
{{- if and $old (ne $old $new) }}
{{- fail (printf "%s cannot change to a Secret with other contents, because old and new nodes could not connect. Give %s the contents of %s, and rotate them afterwards" $secret.value $secret.new $secret.old) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
