{{- $name := include "slotwire.name" . }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $keepsAllPods := and $running (le (int $running.spec.replicas) (include "slotwire.podCount" . | int)) -}}
# Drains the pods that this revision lacks. An upgrade that removes none must also work on a broken cluster, so it skips
# the hook. A rollback cannot, because Helm runs the hook as it was rendered for the earlier revision.
# --readmit takes back the listed nodes that an aborted upgrade has drained.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-drain
  annotations:
    helm.sh/hook: {{ if not $keepsAllPods }}pre-upgrade,{{ end }}pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 1
  activeDeadlineSeconds: {{ int .Values.drainDeadlineSeconds }}
  template:
    metadata:
      labels: {app: {{ $name }}-drain}
      annotations: {{ toJson .Values.keeperAnnotations }}
    spec:
      restartPolicy: Never
      {{- $command := list "reconcile" "--replicas" (include "slotwire.replicas" .) "--yes" "--prune-only" "--readmit" }}
      {{- include "slotwire.tool" (dict "root" . "role" "drain" "command" $command) | nindent 6 }}
---
# Fails unless a client can log in, and every shard accepts writes.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $name }}-test
  labels: {app: {{ $name }}-test}
  annotations: {{ merge (dict "helm.sh/hook" "test") (.Values.keeperAnnotations | default dict) | toJson }}
spec:
  restartPolicy: Never
  {{- include "slotwire.tool" (dict "root" . "role" "test" "command" (list "diagnose")) | nindent 2 }}
