{{- if .Values.auth.usersSecretName }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "barnabas.name" . }}-users
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: 3
  template:
    metadata:
      labels: {{- include "barnabas.jobLabels" . | nindent 8 }}
        app.kubernetes.io/component: users
    spec:
      {{- include "barnabas.podSpec" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      containers:
        - name: users
          {{- include "barnabas.container" . | nindent 10 }}
          command: [python3, /etc/barnabas/chart/users.py]
          env:
            - {name: BARNABAS_COMMAND_CONFIG, value: /run/barnabas/client.properties}
            - {name: BARNABAS_BOOTSTRAP_SERVER, value: "{{ include "barnabas.bootstrap" . }}:9091"}
          resources:
            requests: {cpu: 50m, memory: 64Mi}
            limits: {memory: 256Mi}
          volumeMounts:
            - {name: users, mountPath: /etc/barnabas/users, readOnly: true}
            {{- include "barnabas.volumeMounts" . | nindent 12 }}
      volumes:
        - {name: users, secret: {secretName: {{ quote .Values.auth.usersSecretName }}}}
        {{- include "barnabas.volumes" . | nindent 8 }}
{{- end }}
