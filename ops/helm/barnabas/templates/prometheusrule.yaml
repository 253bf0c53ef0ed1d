{{- $rule := .Values.metrics.prometheusRule | default dict }}
{{- if $rule.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | fromYaml | merge (deepCopy ($rule.labels | default dict)) | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/alerts.yml" | fromYaml | toYaml | nindent 2 }}
{{- end }}
