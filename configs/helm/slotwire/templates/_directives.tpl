{{/* One value of a directive, in the syntax of the configuration file. YAML reads an unquoted yes as a boolean. */}}
{{- define "slotwire.word" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}
{{- else if not (kindIs "string" .) }}{{ toJson . }}
{{- else if regexMatch "^[-_./:A-Za-z0-9]+$" . }}{{ . }}
{{- else }}"{{ . | replace "\\" "\\\\" | replace "\"" "\\\"" | replace "\n" "\\n" | replace "\r" "\\r" }}"
{{- end }}
{{- end }}

{{/* The configuration file that all nodes include. Users' text is here and not in the arguments, where Kubernetes would
     expand $(NAME) and the node would take a word that starts with -- for a directive. */}}
{{- define "slotwire.directives" -}}
{{- $mebibytes := get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (trunc -2 .Values.memory) | mul (regexFind "[0-9]+" .Values.memory) }}
{{- $all := dict "cluster-enabled" true "cluster-secret-file" "/etc/slotwire-bus/secret" "shutdown-on-sigterm" "failover"
    "lcores" .Values.lcores "maxmemory" (printf "%dmb" (div (mul $mebibytes 2) 3))
    "metrics-port" 9121 "metrics-bind" (list "*" "-::*") "metrics-allow" (list "0.0.0.0/0" "::/0") }}
{{- if eq .Values.network.type "sriov" }}
{{- if not (get (.Values.directives | default dict) "metrics-allow") }}
{{- fail "SR-IOV needs directives.metrics-allow, because no NetworkPolicy covers port 9121 of the virtual function. List the subnets of the machines, the pods and the scrapers" }}
{{- end }}
{{- $all = merge $all (dict "hugepages" true) }}
{{- with .Values.network.gateway }}{{ $all = set $all (ternary "gateway6" "gateway" (contains ":" .)) . }}{{ end }}
{{- else }}
{{- $all = merge $all (dict "cluster-preferred-endpoint-type" "hostname") }}
{{- end }}
{{- if .Values.syncReplication }}
{{- $all = merge $all (dict "sync-replication" true "appendfsync" "always") }}
{{- if and (eq (include "slotwire.replicas" .) "0") (not (hasKey (.Values.directives | default dict) "min-sync-replicas")) }}
{{- fail "syncReplication would reject all writes with replicas=0" }}
{{- end }}
{{- end }}
{{- if .Values.tls.enabled }}
{{- $all = merge $all (dict "port" "0" "tls-port" 6379 "tls-cluster" true "tls-replication" true "tls-auth-clients" "no"
    "tls-cert-file" "/etc/slotwire-tls/tls.crt" "tls-key-file" "/etc/slotwire-tls/tls.key"
    "tls-ca-cert-file" "/etc/slotwire-tls/ca.crt" "tls-auto-reload-interval" 60) }}
{{- end }}
{{- $reserved := list "nic" "ip" "ip6" "bind" "port" "tls-port" "tls-cluster" "tls-replication" "dir" "lcores" "requirepass"
    "masterauth" "primaryauth" "metrics-port" "metrics-bind" "sync-replication" "availability-zone" "cluster-enabled" "cluster-port"
    "cluster-arbiter" "cluster-secret-file" "cluster-announce-ip" "cluster-announce-hostname" }}
{{- range $name, $value := .Values.directives }}
{{- if has $name $reserved }}{{ fail (printf "directives.%s cannot be set, because the chart's objects depend on it" $name) }}{{ end }}
{{- $all = set $all $name $value }}
{{- end }}
{{- if .Values.syncReplication }}
{{- $policy := get $all "maxmemory-policy" | toString | lower }}
{{- $isUnlimited := get $all "maxmemory" | toString | regexMatch "^0[A-Za-z]*$" }}
{{- if and (regexMatch "allkeys|volatile" $policy) (not $isUnlimited) }}
{{- fail "syncReplication needs maxmemory-policy noeviction, because eviction deletes acknowledged writes" }}
{{- end }}
{{- range $name := list "replica-read-only" "slave-read-only" }}
{{- if has (get $all $name | toString | lower) (list "no" "false") }}{{ fail (printf "syncReplication needs %s yes" $name) }}{{ end }}
{{- end }}
{{- end }}
{{- range $name, $value := $all }}
{{- $words := ternary $value (list $value) (kindIs "slice" $value) }}
{{- range $line := ternary $words (list $words) (kindIs "slice" (first $words)) }}
{{ $name }}{{ range $line }} {{ include "slotwire.word" . }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
