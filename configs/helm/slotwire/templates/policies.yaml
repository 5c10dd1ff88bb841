{{- $name := include "slotwire.name" . -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
automountServiceAccountToken: false
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: {{ $name }}}
{{- if .Values.networkPolicy.enabled }}
---
# Only the nodes need to reach the cluster bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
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
      {{- end }}
{{- end }}
