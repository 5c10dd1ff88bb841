{{/* The name of the StatefulSet, and the prefix of all other names. Kubernetes appends 11 characters to it in a label. */}}
{{- define "slotwire.name" -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (print .Release.Name "-slotwire") (contains "slotwire" .Release.Name)) }}
{{- if or (not (regexMatch "^[a-z][-a-z0-9]{0,51}$" $name)) (not (kindIs "string" (fromYaml (print "name: " $name)).name)) }}
{{- fail (printf "The name %s must be a DNS label of at most 52 characters that starts with a letter, and not a keyword of YAML" $name) }}
{{- end }}
{{- $name }}
{{- end }}

{{/* The labels of an object or a pod. Takes the root context, the `role`, and optionally further `labels`. */}}
{{- define "slotwire.labels" -}}
{{- $root := .root }}
{{- $version := $root.Values.image.tag | default $root.Chart.AppVersion | splitList "@" | first | trunc 63 | trimAll "-_." }}
{{- $own := dict "app.kubernetes.io/name" $root.Chart.Name "app.kubernetes.io/instance" $root.Release.Name
    "app.kubernetes.io/version" $version "app.kubernetes.io/component" .role "app.kubernetes.io/managed-by" $root.Release.Service }}
{{- merge dict (.labels | default dict) ($root.Values.commonLabels | default dict) $own | toYaml }}
{{- end }}

{{/* The metadata of an object. Takes the same, and optionally the `suffix` of its name and its `annotations`. */}}
{{- define "slotwire.metadata" -}}
{{- $chart := printf "%s-%s" .root.Chart.Name .root.Chart.Version | replace "+" "_" | trunc 63 | trimAll "-_." -}}
metadata:
  name: {{ include "slotwire.name" .root }}{{ .suffix }}
  labels: {{- include "slotwire.labels" (merge dict (.labels | default dict) (dict "helm.sh/chart" $chart) | set (pick . "root" "role") "labels") | nindent 4 }}
  {{- with merge dict (.annotations | default dict) (.root.Values.commonAnnotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* The labels that only pods have. Takes the root context and the `role`. The selectors use `app`, and are immutable. */}}
{{- define "slotwire.podLabels" -}}
{{- $isNode := eq .role "node" }}
{{- $given := ternary .root.Values.podLabels .root.Values.keeperLabels $isNode | default dict }}
{{- if hasKey (merge dict $given (.root.Values.commonLabels | default dict)) "app" }}
{{- fail "The label app cannot be set, because the chart's selectors depend on it" }}
{{- end }}
{{- merge (dict "app" (print (include "slotwire.name" .root) (ternary "" (print "-" .role) $isNode))) $given | toJson }}
{{- end }}

{{/* The metadata of a pod template. Takes the same, and the `annotations`. */}}
{{- define "slotwire.podMetadata" -}}
metadata:
  labels: {{- include "slotwire.labels" (dict "root" .root "role" .role "labels" (include "slotwire.podLabels" . | fromJson)) | nindent 4 }}
  {{- with .annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}

{{/* Takes two dictionaries, and returns the first with the fields of the second, as YAML. Unlike `merge`, it keeps 0
     and false. A null removes the field. */}}
{{- define "slotwire.override" -}}
{{- $result := first . }}
{{- range $field, $value := last . }}
{{- if kindIs "invalid" $value }}{{ $result = unset $result $field }}{{ else }}{{ $result = set $result $field $value }}{{ end }}
{{- end }}
{{- toYaml $result }}
{{- end }}

{{/* The security context of an unprivileged pod. OpenShift assigns the IDs from the namespace's range, and rejects others. */}}
{{- define "slotwire.podSecurityContext" -}}
{{- $mode := .Values.adaptSecurityContext | default "auto" }}
{{- $context := dict "runAsNonRoot" true "seccompProfile" (dict "type" "RuntimeDefault") "fsGroupChangePolicy" "OnRootMismatch" }}
{{- if or (eq $mode "disabled") (and (eq $mode "auto") (not (.Capabilities.APIVersions.Has "security.openshift.io/v1"))) }}
{{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001) }}
{{- end }}
{{- include "slotwire.override" (list $context .Values.podSecurityContext) }}
{{- end }}

{{/* The security context of an unprivileged container. */}}
{{- define "slotwire.containerSecurityContext" -}}
{{- $context := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
{{- include "slotwire.override" (list $context .Values.containerSecurityContext) }}
{{- end }}

{{- define "slotwire.replicas" -}}
{{ if kindIs "invalid" .Values.replicas }}{{ .Values.syncReplication | default false | ternary 2 1 }}{{ else }}{{ int .Values.replicas }}{{ end }}
{{- end }}

{{- define "slotwire.podCount" -}}
{{- $count := mul .Values.shards (add1 (include "slotwire.replicas" .)) }}
{{- if gt $count 1000 }}{{ fail (printf "The cluster would have %d nodes, but the keeper manages at most 1000" $count) }}{{ end }}
{{- $count }}
{{- end }}

{{/* Counts the pods that may have data, including those that `kubectl scale` has stopped. */}}
{{- define "slotwire.deployedPods" -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "slotwire.name" .) }}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace (include "slotwire.name" .) }}
{{- max (dig "spec" "replicas" 0 $running) (dig "data" "pods" 0 $config) }}
{{- end }}

{{/* After `helm upgrade --reuse-values`, the values that the deployed chart lacked are absent, so none may be required. */}}
{{- define "slotwire.hasVolumes" }}{{ if dig "enabled" true .Values.storage }}true{{ end }}{{ end }}

{{- define "slotwire.tlsSecret" }}{{ .Values.tls.existingSecret | default (print (include "slotwire.name" .) "-tls") | quote }}{{ end }}

{{/* Returns nothing if Helm has no API server, as in `helm template` and Argo CD. Another tool then applies the objects,
     and there is no `helm rollback` or `helm test`. Even an empty list is true, and Helm needs this permission itself. */}}
{{- define "slotwire.isLive" -}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "slotwire.name" .) }}true
{{- else if lookup "v1" "Secret" .Release.Namespace "" }}true
{{- end }}
{{- end }}

{{/* The fields that all pods share. Takes the root context, and `isFirst` for a pod that may precede all other objects. */}}
{{- define "slotwire.pod" -}}
{{- $own := include "slotwire.name" .root }}
{{- $account := (.root.Values.serviceAccount).name | default $own }}
{{- if not (and .isFirst (eq $account $own)) -}}
serviceAccountName: {{ quote $account }}
{{ end -}}
automountServiceAccountToken: false
enableServiceLinks: false
{{- with .root.Values.image.pullSecrets }}
imagePullSecrets: [{{ range . }}{name: {{ quote . }}}, {{ end }}]
{{- end }}
{{- range $field, $value := pick .root.Values "nodeSelector" "tolerations" "priorityClassName" "runtimeClassName" }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. Takes the same. They end in the list `env`, which the caller may continue. */}}
{{- define "slotwire.container" -}}
{{- $image := .root.Values.image }}
{{- $password := printf "{name: %q, key: password%s}" (.root.Values.passwordSecret | default (include "slotwire.name" .root)) (empty .isFirst | ternary "" ", optional: true") -}}
image: {{ print $image.repository ":" ($image.tag | default .root.Chart.AppVersion) | toJson }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
env:
  - {name: NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
  - {name: SLOTWIRE_PASSWORD, valueFrom: {secretKeyRef: {{ $password }}}}
  # For kubectl exec.
  - {name: REDISCLI_AUTH, valueFrom: {secretKeyRef: {{ $password }}}}
{{- end }}

{{/* The fields that the pods other than the nodes share, and those of their containers. */}}
{{- define "slotwire.toolPod" -}}
{{ include "slotwire.pod" . }}
securityContext: {{- include "slotwire.podSecurityContext" .root | nindent 2 }}
{{- with (.root.Values.affinity).nodeAffinity }}
affinity: {nodeAffinity: {{ toJson . }}}
{{- end }}
{{- end }}

{{- define "slotwire.toolContainer" -}}
{{- $resources := dict "requests" (dict "cpu" "50m" "memory" "32Mi") "limits" (dict "memory" "128Mi") -}}
securityContext: {{- include "slotwire.containerSecurityContext" .root | nindent 2 }}
resources: {{- include "slotwire.override" (list $resources .root.Values.keeperResources) | nindent 2 }}
{{ include "slotwire.container" . }}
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
     with its options. The tool needs each address to lead to one node, so it cannot use a Service.
     With `allowsEviction`, the tool may move slots to nodes that have to evict keys for them.
     With `isFirst`, the pod runs the tool only if the deployed ConfigMap has more pods than these values. Otherwise
     it succeeds, as a first installation needs, or fails with `helm template --is-upgrade`. */}}
{{- define "slotwire.tool" -}}
{{- $values := .root.Values }}
{{- /* The pods differ only during a rollout, which waits for the new ones to get their roles. */}}
{{- $movesData := and (eq (first .command) "reconcile") (not (has "--connect-only" .command)) -}}
{{ include "slotwire.toolPod" . }}
containers:
  - name: {{ .role }}
    {{- include "slotwire.toolContainer" . | nindent 4 }}
    {{- if .isFirst }}
      - {name: DEPLOYED_PODS, valueFrom: {configMapKeyRef: {name: {{ include "slotwire.name" .root }}, key: pods, optional: true}}}
    command:
      - sh
      - -c
      - |
        if [ "${DEPLOYED_PODS:-0}" -le {{ include "slotwire.podCount" .root }} ]; then
          echo "No pod is being removed: the ConfigMap {{ include "slotwire.name" .root }} in this namespace has ${DEPLOYED_PODS:-no} pods."
          exit {{ ternary 1 0 .root.Release.IsUpgrade }}
        fi
        exec "$@"
      - sh
    {{- end }}
    args:
      {{- concat (list "slotwire" "cluster") .command | toYaml | nindent 6 }}
      {{- if $movesData }}
      - --allow-mismatch
      {{- end }}
      {{- if .allowsEviction }}
      - --allow-eviction
      {{- end }}
      {{- include "slotwire.members" .root | trim | nindent 6 }}
      {{- if $values.tls.enabled }}
      {{- list "--cacert" "/etc/slotwire-tls/ca.crt" "--cert" "/etc/slotwire-tls/tls.crt" "--key" "/etc/slotwire-tls/tls.key" | toYaml | nindent 6 }}
      - --sni
      - {{ include "slotwire.name" .root }}-ready.$(NAMESPACE).svc
    volumeMounts: [{name: tls, mountPath: /etc/slotwire-tls, readOnly: true}]
      {{- end }}
{{- if $values.tls.enabled }}
volumes: [{name: tls, secret: {secretName: {{ include "slotwire.tlsSecret" .root }}{{ if .isFirst }}, optional: true{{ end }}}}]
{{- end }}
{{- end }}

{{/* The reasons for refusing an upgrade or a rollback. */}}
{{- define "slotwire.refusal.shards" -}}
Shards are drained only when pods are removed. Lower `shards` in one upgrade, and raise `replicas` in the next
{{- end }}

{{- define "slotwire.refusal.sync" -}}
Switching syncReplication off would also remove pods, while the nodes may still have sync-replication yes. Set it to auto on the nodes, set `replicas` to its current number, and remove the pods in a later upgrade
{{- end }}
