{{- if .Values.metrics.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
    {{- with .Values.metrics.podMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  # Gives the series job="barnabas", as in ops/prometheus.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      barnabas/node: "true"
  podMetricsEndpoints:
    - {port: metrics, interval: {{ .Values.metrics.podMonitor.interval }}}
{{- end }}
