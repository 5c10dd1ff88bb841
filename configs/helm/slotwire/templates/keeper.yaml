{{- $name := include "slotwire.name" . -}}
# Creates, grows and repairs the cluster. It removes no running node, and the cluster serves and fails over without it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-keeper
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: {{ $name }}-keeper}
  template:
    metadata:
      labels: {app: {{ $name }}-keeper}
      annotations: {{ toJson .Values.keeperAnnotations }}
    spec:
      {{- $command := list "reconcile" "--replicas" (include "slotwire.replicas" .) "--yes" "--watch" }}
      {{- if .Values.keeperConnectsOnly }}{{ $command = append $command "--connect-only" }}{{ end }}
      {{- include "slotwire.tool" (dict "root" . "role" "keeper" "command" $command) | nindent 6 }}
