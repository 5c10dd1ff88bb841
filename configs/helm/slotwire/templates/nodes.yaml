{{- $name := include "slotwire.name" . }}
{{- $network := .Values.network }}
{{- $sriov := eq $network.type "sriov" }}
{{- $hostname := "kubernetes.io/hostname" }}
{{- $annotations := dict "checksum/directives" (include "slotwire.directives" . | sha256sum) }}
{{- if not .Values.metrics.operator }}
{{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9121") }}
{{- end }}
{{- $podContext := include "slotwire.podSecurityContext" . }}
{{- $containerContext := include "slotwire.containerSecurityContext" . }}
{{- if ne $network.type "kernel" }}
{{- $context := dict "seccompProfile" (dict "type" "RuntimeDefault") }}
{{- if not $sriov }}
{{- $context = merge $context (dict "runAsUser" 10001 "runAsGroup" 10001 "fsGroup" 10001 "fsGroupChangePolicy" "OnRootMismatch") }}
{{- end }}
{{- $podContext = include "slotwire.override" (list $context .Values.podSecurityContext) }}
{{- /* Container runtimes give added capabilities and devices only to root. */}}
{{- $context = dict "runAsUser" 0 "runAsNonRoot" false
    "capabilities" (dict "drop" (list "ALL") "add" (ternary (list "IPC_LOCK") $network.capabilities $sriov)) }}
{{- if $sriov }}{{ $context = set $context "readOnlyRootFilesystem" false }}{{ end }}
{{- $containerContext = include "slotwire.override" (list (fromYaml $containerContext) $context) }}
{{- end }}
{{- $apart := dict "topologyKey" $hostname "labelSelector" (dict "matchLabels" (dict "app" $name)) }}
{{- $affinity := dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $apart))) -}}
apiVersion: apps/v1
kind: StatefulSet
{{ include "slotwire.metadata" (dict "root" . "role" "node" "annotations" (dict "slotwire/shards" (int .Values.shards | toString))) }}
spec:
  serviceName: {{ $name }}
  replicas: {{ include "slotwire.podCount" . }}
  podManagementPolicy: {{ .Values.podManagementPolicy }}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    {{- $annotations = merge dict (.Values.podAnnotations | default dict) $annotations }}
    {{- include "slotwire.podMetadata" (dict "root" . "role" "node" "annotations" $annotations) | nindent 4 }}
    spec:
      {{- include "slotwire.pod" (dict "root" .) | nindent 6 }}
      terminationGracePeriodSeconds: 120
      securityContext: {{- $podContext | nindent 8 }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints: {{ toJson . }}
      {{- else }}
      # These are preferences, because a strict rule could keep a pod from the machine that has its volume.
      topologySpreadConstraints:
        {{- range ternary (list $hostname "topology.kubernetes.io/zone") (list $hostname) (eq .Values.failureDomain "zone") }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app: {{ $name }}}}
        {{- end }}
      {{- end }}
      affinity: {{- include "slotwire.override" (list $affinity .Values.affinity) | nindent 8 }}
      {{- with .Values.extraInitContainers }}
      initContainers: {{ toJson . }}
      {{- end }}
      containers:
        - name: slotwire
          {{- include "slotwire.container" (dict "root" .) | nindent 10 }}
            - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- if eq $network.type "shared" }}
            {{- $ids := fromYaml $podContext }}
            - {name: SLOTWIRE_USER, value: {{ list (int64 $ids.runAsUser) (int64 $ids.fsGroup) | uniq | join ":" | quote }}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{ toJson . }}
          {{- end }}
          args: [
            {{- if not (include "slotwire.hasVolumes" .) }}
            # A lost pod never returns with its data. Not in the ConfigMap, which pods of 0.6.0 read during an upgrade.
            --sync-resume-timeout, "30",
            {{- end }}
            --include, /etc/slotwire-config/directives.conf,
            {{- if $sriov }}
            --nic, "pci:env:PCIDEVICE_{{ $network.resource | upper | replace "." "_" | replace "/" "_" }}",
            --include, /etc/slotwire-config/$(POD_NAME)_address,
            {{- else }}
            --nic, {{ ternary "kernel" (printf "af_xdp:%s,shared" $network.interface) (eq $network.type "kernel") | quote }},
            --cluster-announce-ip, $(POD_IP),
            --cluster-announce-hostname, $(POD_NAME).{{ $name }}.$(NAMESPACE).svc,
            {{- end }}
            --availability-zone, $(MACHINE),
            {{- if eq .Values.failureDomain "zone" }}
            # A pattern may match nothing, so a machine without a known zone remains a domain of its own.
            --include, "/etc/slotwire-config/$(MACHINE)_zone*",
            {{- end }}
            ]
          ports:
            - {name: redis, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          securityContext: {{- $containerContext | nindent 12 }}
          resources:
            {{- if $sriov }}
            # Whole CPUs and equal requests and limits get exclusive CPUs from the static CPU manager policy. The
            # additional CPU is for the control thread and the AOF writer.
            limits:
              cpu: {{ .Values.cpu | default (add1 .Values.lcores) }}
              memory: {{ .Values.memory }}
              hugepages-2Mi: {{ $network.hugepages }}
              {{ $network.resource }}: 1
            {{- else }}
            requests: {cpu: {{ .Values.cpu | default .Values.lcores }}, memory: {{ .Values.memory }}}
            limits: {memory: {{ .Values.memory }}}
            {{- end }}
          # A node that is loading its data is alive. A script may stall an lcore for two minutes.
          {{- $isAlive := "httpGet: {path: /healthz, port: metrics}" }}
          {{- if $sriov }}
          # /healthz fails while the link is down, which a restart would not repair.
          {{- $isAlive = "httpGet: {path: /healthz/lcores, port: metrics}" }}
          {{- end }}
          startupProbe: {{ "{" }}{{ $isAlive }}, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
          livenessProbe: {{ "{" }}{{ $isAlive }}, periodSeconds: 10, timeoutSeconds: 10, failureThreshold: 12}
          readinessProbe:
            {{- if eq .Values.podManagementPolicy "Parallel" }}
            # A replica is ready once it has synchronised, so a rollout does not stop its primary before that.
            httpGet: {path: /readyz/shard, port: metrics}
            {{- else }}
            # The next pod starts only when this one is ready, so readiness cannot depend on the cluster.
            httpGet: {path: /readyz/local, port: metrics}
            {{- end }}
            periodSeconds: 2
            timeoutSeconds: 5
          lifecycle:
            # The node needs no such hook, but the certification of telecom workloads requires one.
            postStart: {exec: {command: ["true"]}}
            # The pod leaves the Service before SIGTERM makes a primary hand over its slots.
            preStop: {exec: {command: [sleep, "2"]}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/slotwire}
            - {name: config, mountPath: /etc/slotwire-config, readOnly: true}
            - {name: bus, mountPath: /etc/slotwire-bus, readOnly: true}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/slotwire-tls, readOnly: true}
            {{- end }}
            {{- if .Values.filesSecret }}
            - {name: files, mountPath: /etc/slotwire-files, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        - {name: bus, secret: {secretName: {{ .Values.clusterSecret | default (print $name "-bus") | quote }}}}
        {{- if .Values.tls.enabled }}
        - {name: tls, secret: {secretName: {{ include "slotwire.tlsSecret" . }}}}
        {{- end }}
        {{- with .Values.filesSecret }}
        - {name: files, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        {{- if has .name (list "data" "config" "bus" "tls" "files") }}{{ fail (printf "extraVolumes cannot use the chart's volume name %s" .name) }}{{ end }}
        - {{ toJson . }}
        {{- end }}
  {{- if not (include "slotwire.hasVolumes" .) }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
  {{- end }}
