{{- if .Values.console.enabled }}
{{- $name := print (include "barnabas.name" .) "-console" }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  # Sessions are kept in memory.
  replicas: 1
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      app.kubernetes.io/component: console
  template:
    metadata:
      labels: {{- include "barnabas.podLabels" . | nindent 8 }}
        app.kubernetes.io/component: console
      annotations:
        barnabas/protocol: {{ include "barnabas.protocol" . }}
    spec:
      {{- include "barnabas.podSpec" . | nindent 6 }}
      automountServiceAccountToken: false
      nodeSelector: {{ toJson .Values.brokers.nodeSelector }}
      tolerations: {{ toJson .Values.brokers.tolerations }}
      containers:
        - name: console
          {{- include "barnabas.container" . | nindent 10 }}
          command:
            - barnabas
            - console
            - --bootstrap-server={{ include "barnabas.bootstrap" . }}:9092
            - --command-config=/etc/barnabas/chart/console.properties
            - --host=0.0.0.0
            - --port=8080
            {{- range concat (list $name $service (print $service "." .Values.clusterDomain)) .Values.console.hosts }}
            - {{ print "--name=" . | quote }}
            {{- end }}
            {{- if .Values.registry.enabled }}
            - --schema-registry=http{{ if .Values.tls.secretName }}s{{ end }}://{{ include "barnabas.bootstrap" . }}:8081
            {{- end }}
          ports:
            - {name: http, containerPort: 8080}
          readinessProbe:
            tcpSocket: {port: http}
            periodSeconds: 5
          resources: {{ toJson .Values.console.resources }}
          volumeMounts:
            - {name: chart, mountPath: /etc/barnabas/chart, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.tls.secretName }}
            - {name: tls, mountPath: /etc/barnabas/tls, readOnly: true}
            {{- end }}
      volumes:
        - {name: chart, configMap: {name: {{ include "barnabas.name" . }}}}
        - {name: tmp, emptyDir: {}}
        {{- with .Values.tls.secretName }}
        - {name: tls, secret: {secretName: {{ quote . }}, items: [{key: ca.crt, path: ca.crt}]}}
        {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  selector: {{- include "barnabas.selector" . | nindent 4 }}
    app.kubernetes.io/component: console
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- end }}
