{{- /* Helm runs the hooks of the revision that it is about to apply. */}}
{{- $allowsUnhealthy := dig "allowUnhealthy" false (.Values.upgrade | default dict) }}
{{- range $change := $allowsUnhealthy | ternary (list "rollback") (list "rollback" "upgrade") }}
{{- with $ }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "barnabas.name" . }}-check-{{ $change }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-{{ $change }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels: {{- include "barnabas.jobLabels" . | nindent 8 }}
        app.kubernetes.io/component: check
    spec:
      {{- include "barnabas.podSpec" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      containers:
        - name: check
          {{- include "barnabas.container" . | nindent 10 }}
          command:
            - python3
            - -c
            - {{ .Files.Get "hooks/check.py" | toJson }}
            - {{ $change }}
            - --brokers={{ include "barnabas.brokerCount" . }}
            - --controllers
            {{- range (include "barnabas.settings" . | fromJson).controllers }}
            - {{ . }}
            {{- end }}
          env:
            - {name: BARNABAS_COMMAND_CONFIG, value: /run/barnabas/client.properties}
            - {name: BARNABAS_BOOTSTRAP_SERVER, value: "{{ include "barnabas.bootstrap" . }}:9091"}
          terminationMessagePolicy: FallbackToLogsOnError
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 512Mi}
          volumeMounts: {{- include "barnabas.volumeMounts" . | nindent 12 }}
      volumes:
        - {name: chart, configMap: {name: {{ include "barnabas.name" . }}, optional: true}}
        {{- include "barnabas.scriptVolumes" . | nindent 8 }}
{{- end }}
{{- end }}
