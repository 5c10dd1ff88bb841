{{/* One value of a directive, in the syntax of the configuration file. */}}
{{- define "slotwire.word" -}}
{{- if kindIs "bool" . }}{{ ternary "yes" "no" . }}
{{- else if not (kindIs "string" .) }}{{ toJson . }}
{{- else if regexMatch "^[-_./:A-Za-z0-9]+$" . }}{{ . }}
{{- else }}"{{ . | replace "\\" "\\\\" | replace "\"" "\\\"" | replace "\n" "\\n" | replace "\r" "\\r" }}"
{{- end }}
{{- end }}

{{/* Returns the text of one word of a directive, or nothing if it cannot be known. Takes the directive's name, the word's
     position and its value. YAML has already converted an unquoted on, yes or y to true, and 0770 to 504. */}}
{{- define "slotwire.restoredWord" -}}
{{- $texts := "^(.*(file|filename|dirname|-dir|-pass|-password|-name|nodename|-network|-ident|-ip|-ipv[46])|(master|primary|site-)user|unixsocket(group)?|nic-fault|gateway6?|mac|file-prefix|tls-(protocols|ciphers|ciphersuites|groups)|notify-keyspace-events|rename-command|include)$" }}
{{- $isText := or (regexMatch $texts .name) (and (eq .name "user") (eq .position 0)) }}
{{- $word := include "slotwire.word" .value }}
{{- if kindIs "string" .value }}{{ $word }}
{{- else if kindIs "bool" .value }}
{{- if or $isText (has .name (list "save" "bf-error-rate")) }}
{{- else if has .name (list "user" "tls-auth-clients-user") }}{{ ternary "on" "off" .value }}
{{- else }}{{ $word }}
{{- end }}
{{- else if and (kindIs "float64" .value) (ge (float64 .value) 9007199254740992.0) }}
{{- else if and $isText (not (regexMatch "^-?[0-9]+$" $word)) }}
{{- /* An octal number of three digits is at most 511. */}}
{{- else if and (eq .name "unixsocketperm") (not (regexMatch "^(0|[67]..)$" $word)) }}
{{- else }}{{ $word }}
{{- end }}
{{- end }}

{{/* The configuration file that all nodes include. Users' text is here and not in the arguments, where Kubernetes would
     expand $(NAME) and the node would take a word that starts with -- for a directive. */}}
{{- define "slotwire.directives" -}}
{{- $all := dict "cluster-enabled" true "cluster-secret-file" "/etc/slotwire-bus/secret" "shutdown-on-sigterm" "failover"
    "lcores" .Values.lcores "metrics-port" 9121 "metrics-bind" (list "*" "-::*") "metrics-allow" (list "0.0.0.0/0" "::/0") }}
{{- $memory := (include "slotwire.memory" . | fromJson).directives }}
{{- $all = set $all "maxmemory" $memory.maxmemory }}
{{- /* The buffers' bounds come first, so that the user's directives and included files override them. */}}
{{- range $name, $value := omit $memory "maxmemory" }}
{{ $name }} {{ join " " $value }}
{{- end }}
{{- if not (include "slotwire.hasVolumes" .) }}
{{- $all = merge $all (dict "appendonly" "no" "save" "") }}
{{- range $value := list "syncReplication" "keeperConnectsOnly" }}
{{- if get $.Values $value }}{{ fail (printf "%s needs storage.enabled, because a replaced pod would return empty" $value) }}{{ end }}
{{- end }}
{{- if and (eq (include "slotwire.replicas" .) "0") (gt (int .Values.shards) 1) }}
{{- fail "storage.enabled=false needs replicas, because a replaced pod would leave its slots without a primary" }}
{{- else if eq (include "slotwire.podCount" .) "2" }}
{{- fail "storage.enabled=false needs replicas=2 for a single shard, because the cluster would stay down after its only voter restarts empty" }}
{{- end }}
{{- end }}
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
    "masterauth" "primaryauth" "metrics-port" "metrics-bind" "availability-zone" "cluster-enabled" "cluster-port"
    "cluster-arbiter" "cluster-secret-file" "cluster-announce-ip" "cluster-announce-hostname" }}
{{- range $name, $value := .Values.directives }}
{{- if has $name $reserved }}{{ fail (printf "directives.%s cannot be set, because the chart's objects depend on it" $name) }}{{ end }}
{{- if eq $name "sync-replication" }}
{{- if $.Values.syncReplication }}{{ fail "directives.sync-replication cannot be set together with syncReplication" }}{{ end }}
{{- if not (has (toString $value | lower) (list "auto" "no" "false")) }}
{{- fail "directives.sync-replication must be auto or no. For yes, set syncReplication" }}
{{- end }}
{{- end }}
{{- if and (eq $name "redis-compatibility") (has (toString $value) (list "7" "7.0")) }}
{{- fail "redis-compatibility 7.0 was removed after 0.6.0. Check that your clients accept the replies of Redis 7.4, then delete the directive" }}
{{- end }}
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
{{- $ambiguous := list }}
{{- range $name, $value := $all }}
{{- $words := ternary $value (list $value) (kindIs "slice" $value) }}
{{- range $line := ternary $words (list $words) (kindIs "slice" (first $words)) }}
{{ $name }}
{{- range $position, $value := $line }}
{{- $word := include "slotwire.restoredWord" (dict "name" $name "position" $position "value" $value) }}
{{- if not $word }}{{ $ambiguous = append $ambiguous (print "directives." $name) }}{{ end }} {{ $word }}
{{- end }}
{{- end }}
{{- end }}
{{- with $ambiguous }}
{{- fail (printf "Quote the value of %s, or use --set-string. YAML has read it as a boolean or a number, which may have changed its text" (uniq . | join ", ")) }}
{{- end }}
{{- end }}
