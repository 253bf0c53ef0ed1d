{{- if .Values.metrics.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | fromYaml | merge (deepCopy .Values.metrics.podMonitor.labels) | toYaml | nindent 4 }}
spec:
  # Gives the series job="barnabas", as in ops/prometheus.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      barnabas/node: "true"
  podMetricsEndpoints:
    - {port: metrics, interval: {{ .Values.metrics.podMonitor.interval }}}
{{- end }}
