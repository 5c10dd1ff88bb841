{{- $name := include "slotwire.name" . -}}
{{- /* It exists even with serviceAccount.name, because the hooks of earlier revisions need it. */ -}}
apiVersion: v1
kind: ServiceAccount
{{ include "slotwire.metadata" (dict "root" . "role" "node" "annotations" (.Values.serviceAccount).annotations) }}
automountServiceAccountToken: false
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "slotwire.metadata" (dict "root" . "role" "node") }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
{{- if .Values.networkPolicy.enabled }}
---
# Only the nodes need to reach the cluster bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "slotwire.metadata" (dict "root" . "role" "node") }}
spec:
  podSelector:
    matchLabels: {app: {{ $name }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 6379}]
      {{- with .Values.networkPolicy.clients }}
      from:
        - podSelector:
            matchExpressions: [{key: app, operator: In, values: [{{ $name }}, {{ $name }}-keeper, {{ $name }}-join, {{ $name }}-drain, {{ $name }}-test]}]
        {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 16379}]
      from: [{podSelector: {matchLabels: {app: {{ $name }}}}}]
    - ports: [{port: 9121}]
      {{- with .Values.networkPolicy.scrapers }}
      from: {{ toJson . }}
      {{- else }}
      from: [{podSelector: {}}]
      {{- end }}
    {{- range .Values.networkPolicy.extraIngress }}
    - {{ toJson . }}
    {{- end }}
{{- end }}
