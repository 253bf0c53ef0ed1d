{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $namespace := list (dict "podSelector" dict) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "barnabas.selector" . | nindent 14 }}
    - from: {{ $policy.clients | default $namespace | toJson }}
      ports: [{port: 9092}, {port: 8081}, {port: 8080}]
    {{- with $policy.metrics }}
    - from: {{ toJson . }}
      ports: [{port: 9404}]
    {{- end }}
    {{- if .Values.external.enabled }}
    - ports: [{port: 9094}]
    {{- end }}
{{- end }}
