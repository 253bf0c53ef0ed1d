{{- $watch := .Values.watch | default dict }}
{{- if $watch.enabled }}
{{- $name := include "barnabas.name" . }}
{{- /* The bootstrap Service has only ready pods. Without a quorum it has none, and the watcher could not name the cause. */}}
{{- $servers := list }}
{{- range until (include "barnabas.brokerCount" . | int | min 3 | int) }}
{{- $servers = append $servers (printf "%s-%d.%s:9091" $name . (include "barnabas.domain" $)) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}-watch
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  # Each replica would send every message.
  replicas: 1
  # A new pod that exits because of its Secret must not replace one that works.
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      app.kubernetes.io/component: watch
  template:
    metadata:
      labels: {{- include "barnabas.podLabels" . | nindent 8 }}
        app.kubernetes.io/component: watch
      annotations:
        barnabas/protocol: {{ include "barnabas.protocol" . }}
    spec:
      {{- include "barnabas.podSpec" . | nindent 6 }}
      # The title of each message has this name.
      hostname: {{ $name }}-watch
      automountServiceAccountToken: false
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      # A watcher cannot report the loss of its own host.
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "barnabas.selector" . | nindent 20 }}
                    barnabas/node: "true"
      containers:
        - name: watch
          {{- include "barnabas.container" . | nindent 10 }}
          command:
            - python3
            - /etc/barnabas/chart/watch.py
            {{- range $option, $time := pick $watch "interval" "hold" }}
            - --{{ $option }}={{ $time }}
            {{- end }}
            {{- range $watch.ignore }}
            - {{ print "--ignore=" . | quote }}
            {{- end }}
          env:
            - {name: BARNABAS_COMMAND_CONFIG, value: /run/barnabas/client.properties}
            - {name: BARNABAS_BOOTSTRAP_SERVER, value: {{ join "," $servers | quote }}}
            {{- with $watch.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ $watch.resources | default dict | toJson }}
          volumeMounts:
            - {name: receivers, mountPath: /etc/barnabas/receivers, readOnly: true}
            {{- include "barnabas.volumeMounts" . | nindent 12 }}
      volumes:
        - {name: receivers, secret: {secretName: {{ quote $watch.secretName }}}}
        {{- include "barnabas.volumes" . | nindent 8 }}
{{- end }}
