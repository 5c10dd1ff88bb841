{{/* The name of the StatefulSet, and the prefix of all other names. Kubernetes appends 11 characters to it in a label. */}}
{{- define "slotwire.name" -}}
{{- $name := ternary .Release.Name (print .Release.Name "-slotwire") (contains "slotwire" .Release.Name) }}
{{- if not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name) }}
{{- fail (printf "The name %s must start with a letter, and have no dot and at most 52 characters" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{- define "slotwire.replicas" -}}
{{ if kindIs "invalid" .Values.replicas }}{{ .Values.syncReplication | default false | ternary 2 1 }}{{ else }}{{ int .Values.replicas }}{{ end }}
{{- end }}

{{- define "slotwire.podCount" -}}
{{- $count := mul .Values.shards (add1 (include "slotwire.replicas" .)) }}
{{- if gt $count 1000 }}{{ fail (printf "The cluster would have %d nodes, but the keeper manages at most 1000" $count) }}{{ end }}
{{- $count }}
{{- end }}

{{- define "slotwire.tlsSecret" }}{{ .Values.tls.existingSecret | default (print (include "slotwire.name" .) "-tls") | quote }}{{ end }}

{{/* The fields that all pods share. */}}
{{- define "slotwire.pod" -}}
serviceAccountName: {{ include "slotwire.name" . }}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .Values.image.pullSecrets }}
imagePullSecrets: [{{ range . }}{name: {{ quote . }}}, {{ end }}]
{{- end }}
{{- range $field, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. They end in the list `env`, which the caller may continue. */}}
{{- define "slotwire.container" -}}
{{- $password := .Values.passwordSecret | default (include "slotwire.name" .) | quote -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | toJson }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {name: {{ $password }}, key: password}}}
  # For kubectl exec.
  - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {name: {{ $password }}, key: password}}}
{{- end }}

{{/* The addresses of all nodes, as arguments. */}}
{{- define "slotwire.members" -}}
{{- $name := include "slotwire.name" . }}
{{- range $i := until (include "slotwire.podCount" . | int) }}
{{- if ne $.Values.network.type "sriov" }}
- {{ $name }}-{{ $i }}.{{ $name }}.$(NAMESPACE).svc
{{- else if lt $i (len $.Values.network.addresses) }}
{{- $ip := index $.Values.network.addresses $i | splitList "/" | first }}
- {{ ternary (printf "[%s]:6379" $ip) $ip (contains ":" $ip) | quote }}
{{- else }}
{{- fail (printf "network.addresses has no address for the pod %s-%d" $name $i) }}
{{- end }}
{{- end }}
{{- end }}

{{/* A pod that runs `slotwire cluster` for all members. Takes the root context, the pod's role, and the subcommand
     with its options. The tool needs each address to lead to one node, so it cannot use a Service. */}}
{{- define "slotwire.tool" -}}
{{- $values := .root.Values -}}
{{ include "slotwire.pod" .root }}
securityContext: {runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001, seccompProfile: {type: RuntimeDefault}}
containers:
  - name: {{ .role }}
    {{- include "slotwire.container" .root | nindent 4 }}
    args:
      {{- concat (list "slotwire" "cluster") .command | toYaml | nindent 6 }}
      {{- /* The pods differ only during a rollout, which waits for the new ones to get their roles. 0.5 lacks the option. */}}
      {{- if and (eq (first .command) "reconcile") (not (has "--connect-only" .command)) (not (regexMatch "^v?0\\.[0-5]\\." (toString $values.image.tag))) }}
      - --allow-mismatch
      {{- end }}
      {{- include "slotwire.members" .root | trim | nindent 6 }}
      {{- if $values.tls.enabled }}
      {{- list "--cacert" "/etc/slotwire-tls/ca.crt" "--cert" "/etc/slotwire-tls/tls.crt" "--key" "/etc/slotwire-tls/tls.key" | toYaml | nindent 6 }}
      - --sni
      - {{ include "slotwire.name" .root }}-ready.$(NAMESPACE).svc
    volumeMounts: [{name: tls, mountPath: /etc/slotwire-tls, readOnly: true}]
      {{- end }}
    securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
    resources:
      requests: {cpu: 50m, memory: 32Mi}
      limits: {memory: 128Mi}
{{- if $values.tls.enabled }}
volumes: [{name: tls, secret: {secretName: {{ include "slotwire.tlsSecret" .root }}}}]
{{- end }}
{{- end }}

{{/* The reasons for refusing an upgrade or a rollback. */}}
{{- define "slotwire.refusal.shards" -}}
Shards are drained only when pods are removed. Lower `shards` in one upgrade, and raise `replicas` in the next
{{- end }}

{{- define "slotwire.refusal.sync" -}}
Switching syncReplication off would also remove pods, while the nodes may still be synchronous. Switch it off on the nodes, set `replicas` to its current number, and remove the pods in a later upgrade
{{- end }}
