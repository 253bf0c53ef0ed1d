{{- range $role, $pool := include "barnabas.pools" . | fromJson }}
{{- with $ }}
{{- $waitSeconds := eq .Values.layout "single" | ternary 0 (int .Values.restart.waitSeconds) }}
{{- $hasRack := and .Values.spread.rackFromZone (eq $role "broker") }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $pool.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
  annotations:
    barnabas/layout: {{ .Values.layout }}
    barnabas/protocol: {{ include "barnabas.protocol" . }}
spec:
  serviceName: {{ include "barnabas.name" . }}-nodes
  replicas: {{ int $pool.replicas }}
  # No node is ready without a quorum, so the pods must start together. Updates still replace one at a time.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
  template:
    metadata:
      labels: {{- include "barnabas.podLabels" . | nindent 8 }}
        app.kubernetes.io/component: {{ $role }}
        barnabas/node: "true"
      annotations:
        checksum/settings: {{ print (omit (include "barnabas.settings" . | fromJson) "replication_factor" | toJson) (.Files.Glob "files/*.{py,sh}").AsConfig | sha256sum | quote }}
        {{- $annotations := dict "kubectl.kubernetes.io/default-container" "node" }}
        {{- if .Values.metrics.annotations }}
        {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9404") }}
        {{- end }}
        {{- range $key, $value := .Values.podAnnotations }}{{ $_ := set $annotations $key $value }}{{ end }}
        {{- toYaml $annotations | nindent 8 }}
    spec:
      {{- include "barnabas.podSpec" . | nindent 6 }}
      serviceAccountName: {{ include "barnabas.name" . }}
      automountServiceAccountToken: {{ $hasRack }}
      terminationGracePeriodSeconds: {{ add $waitSeconds .Values.restart.shutdownSeconds }}
      nodeSelector: {{ toJson $pool.values.nodeSelector }}
      tolerations: {{ toJson $pool.values.tolerations }}
      {{- /* The scheduler ignores all soft spread constraints on hosts without a zone label, but not this. */}}
      {{- $pods := dict "matchLabels" (include "barnabas.selector" . | fromYaml | merge (dict "app.kubernetes.io/component" $role)) }}
      {{- $apart := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods) }}
      {{- $spread := dict "podAntiAffinity" (dict "preferredDuringSchedulingIgnoredDuringExecution" (list $apart)) }}
      affinity: {{ mergeOverwrite $spread (deepCopy ($pool.values.affinity | default dict)) | toJson }}
      topologySpreadConstraints:
        {{- range $key, $policy := dict "topology.kubernetes.io/zone" .Values.spread.zones "kubernetes.io/hostname" .Values.spread.hosts }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $policy }}
          labelSelector:
            matchLabels: {{- include "barnabas.selector" $ | nindent 14 }}
              app.kubernetes.io/component: {{ $role }}
        {{- end }}
      containers:
        - name: node
          {{- include "barnabas.container" . | nindent 10 }}
          command: [python3, /etc/barnabas/chart/start.py]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: HOST_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: HOST_IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            # For commands under `kubectl exec`.
            - {name: BARNABAS_COMMAND_CONFIG, value: /run/barnabas/client.properties}
            - {name: BARNABAS_BOOTSTRAP_SERVER, value: "{{ include "barnabas.bootstrap" . }}:9091"}
            {{- with .Values.extraEnv }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            {{- if eq $role "broker" }}
            - {name: internal, containerPort: 9091}
            - {name: kafka, containerPort: 9092}
            {{- if .Values.external.enabled }}
            - {name: external, containerPort: 9094}
            {{- end }}
            {{- if .Values.registry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
            {{- end }}
            {{- if or (eq $role "controller") (ne .Values.layout "dedicated") }}
            - {name: controller, containerPort: 9093}
            {{- end }}
            - {name: metrics, containerPort: 9404}
          # /healthz responds during log recovery and without a quorum, so neither causes a restart.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ int .Values.restart.shutdownSeconds }}
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          {{- if $waitSeconds }}
          lifecycle:
            preStop:
              exec:
                command:
                  - python3
                  - /etc/barnabas/chart/pre_stop.py
                  - --timeout={{ $waitSeconds }}
                  {{- if .Values.restart.allowSingleReplica }}
                  - --allow-single-replica
                  {{- end }}
                  {{- if .Values.restart.allowMinIsrEqualsReplicas }}
                  - --allow-min-isr-equals-replicas
                  {{- end }}
          {{- end }}
          terminationMessagePolicy: FallbackToLogsOnError
          resources: {{ toJson $pool.values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/barnabas/data}
            {{- include "barnabas.volumeMounts" . | nindent 12 }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- if .Values.tls.secretName }}
        - name: certificate
          {{- include "barnabas.container" . | nindent 10 }}
          command: [sh, /etc/barnabas/chart/keystore.sh, --watch]
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 32Mi}
          volumeMounts: {{- include "barnabas.volumeMounts" . | nindent 12 }}
        {{- end }}
      volumes: {{- include "barnabas.volumes" . | nindent 8 }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $pool.values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $pool.values.storage.size }}}
{{- if and .Values.podDisruptionBudget.enabled (gt (int $pool.replicas) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $pool.name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "barnabas.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "barnabas.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ $role }}
{{- end }}
{{- end }}
{{- end }}
