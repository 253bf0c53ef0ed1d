apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "barnabas.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
data:
  settings.json: | {{- include "barnabas.settings" . | nindent 4 }}
  restore.json: {{ .Values.restore | default dict | toJson | quote }}
  pods: |
    {{- range $pool := include "barnabas.pools" . | fromJson }}
    {{- range until (int $pool.replicas) }}
    {{ $pool.name }}-{{ . }}
    {{- end }}
    {{- end }}
  {{- with .Values.apply }}
  cluster.yaml: {{ toYaml . | printf "%s\n" | quote }}
  {{- end }}
  {{- if .Values.console.enabled }}
  console.properties: |
    security.protocol={{ include "barnabas.protocol" . }}
    {{- if .Values.tls.secretName }}
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/barnabas/tls/ca.crt
    schema.registry.ssl.truststore.type=PEM
    schema.registry.ssl.truststore.location=/etc/barnabas/tls/ca.crt
    {{- end }}
  {{- end }}
  {{- (.Files.Glob "files/*.{py,sh}").AsConfig | nindent 2 }}
