{{- $name := include "slotwire.name" . }}
{{- $command := list "reconcile" "--replicas" (include "slotwire.replicas" .) "--yes" "--readmit" "--connect-only" "--wait" "900" }}
{{- $pod := include "slotwire.tool" (dict "root" . "role" "join" "command" $command) -}}
# Takes back drained nodes whose volumes have returned. The keeper must not, because its list may be outdated. This is no
# hook, because `helm --wait` would wait for those pods first. A Job is immutable, so each revision has its own.
# It has no TTL, because `helm --wait` waits for an object that has disappeared.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-join-{{ print .Release.Revision .Values.keeperAnnotations $pod | sha256sum | trunc 5 }}
spec:
  # A second run would not know that a node was pruned after the first began, and would take it back.
  backoffLimit: 0
  template:
    metadata:
      labels: {app: {{ $name }}-join}
      annotations: {{ toJson .Values.keeperAnnotations }}
    spec:
      restartPolicy: Never
      {{- $pod | nindent 6 }}
