{{- /* Helm runs the hooks of the revision that it is about to apply. */}}
{{- $allowsUnhealthy := dig "allowUnhealthy" false (.Values.upgrade | default dict) }}
{{- range $change := list "rollback" "upgrade" }}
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
            - --protocol={{ include "barnabas.protocol" . }}
            {{- /* A rollback takes no values, so it cannot be given these. */}}
            {{- if or (eq $change "rollback") $allowsUnhealthy }}
            - --allow-unhealthy
            {{- end }}
            {{- if or (eq $change "rollback") .Values.brokers.allowScaleDown }}
            - --allow-scale-down
            {{- end }}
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
      {{- /* Argo CD runs the hook before it creates anything, including the application's own Secrets. */}}
      volumes:
        {{- range include "barnabas.volumes" . | fromYamlArray }}
        {{- with .secret | default .configMap }}{{ $_ := set . "optional" true }}{{ end }}
        - {{ toJson . }}
        {{- end }}
{{- end }}
{{- end }}
