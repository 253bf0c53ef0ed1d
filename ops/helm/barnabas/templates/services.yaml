{{- $name := include "barnabas.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  selector: {{- include "barnabas.selector" . | nindent 4 }}
    app.kubernetes.io/component: broker
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: internal, port: 9091, targetPort: internal}
    {{- if .Values.registry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must find each other before they are ready, and while they wait to stop.
  publishNotReadyAddresses: true
  selector: {{- include "barnabas.selector" . | nindent 4 }}
    barnabas/node: "true"
  ports:
    - {name: metrics, port: 9404, targetPort: metrics}
{{- if .Values.external.enabled }}
{{- range $ordinal := until (include "barnabas.brokerCount" . | int) }}
{{- with $ }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-external-{{ $ordinal }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.external.annotations | replace "{ordinal}" (toString $ordinal) }}
spec:
  type: {{ .Values.external.type }}
  # A pod that waits to stop still leads partitions.
  publishNotReadyAddresses: true
  {{- if eq .Values.external.type "LoadBalancer" }}
  loadBalancerSourceRanges: {{ toJson .Values.external.loadBalancerSourceRanges }}
  {{- end }}
  selector: {{- include "barnabas.selector" . | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $ordinal }}
  ports:
    - name: kafka
      port: 9094
      targetPort: external
      {{- if eq .Values.external.type "NodePort" }}
      nodePort: {{ add .Values.external.firstNodePort $ordinal }}
      {{- end }}
{{- end }}
{{- end }}
{{- end }}
