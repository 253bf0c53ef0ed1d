{{- define "barnabas.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "barnabas.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}
{{- end }}

{{/* Selectors are immutable, so they have no version. */}}
{{- define "barnabas.selector" -}}
app.kubernetes.io/name: barnabas
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "barnabas.labels" -}}
{{ include "barnabas.selector" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version | replace "+" "_" }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Jobs do not get podLabels, which may inject a sidecar that never ends. */}}
{{- define "barnabas.jobLabels" -}}
{{ include "barnabas.selector" . }}
{{- with .Values.commonLabels }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* Pods have no label with the chart's version, which would restart them. */}}
{{- define "barnabas.podLabels" -}}
{{ include "barnabas.selector" . }}
{{- with merge dict (.Values.podLabels | default dict) (.Values.commonLabels | default dict) }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* The DNS domain of the nodes. */}}
{{- define "barnabas.domain" -}}
{{ include "barnabas.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "barnabas.bootstrap" -}}
{{ include "barnabas.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{- define "barnabas.brokerCount" -}}
{{ eq .Values.layout "single" | ternary 1 (int .Values.brokers.replicas) }}
{{- end }}

{{- define "barnabas.protocol" -}}
{{ if .Values.auth.nodeSecretName }}SASL_{{ end }}{{ if .Values.tls.secretName }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* Not empty if config or extraEnv sets one of the keys: include "barnabas.setsKey" (list $ KEY...) */}}
{{- define "barnabas.setsKey" -}}
{{- $values := (first .).Values }}
{{- range $key := rest . }}
{{- if hasKey $values.config $key }}yes{{ end }}
{{- range $values.extraEnv }}
{{- if regexMatch (printf "^KAFKA_(CFG_)?%s$" ($key | upper | replace "." "_")) .name }}yes{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The StatefulSets, as JSON. */}}
{{- define "barnabas.pools" -}}
{{- $name := include "barnabas.name" . }}
{{- $pools := dict "broker" (dict "name" $name "replicas" (include "barnabas.brokerCount" . | int) "values" .Values.brokers) }}
{{- if eq .Values.layout "dedicated" }}
{{- $_ := set $pools "controller" (dict "name" (print $name "-controller") "replicas" .Values.controllers.replicas "values" .Values.controllers) }}
{{- end }}
{{- toJson $pools }}
{{- end }}

{{/* The input of the scripts in files/. A change restarts the pods, except that of replication_factor. */}}
{{- define "barnabas.settings" -}}
{{- $name := include "barnabas.name" . }}
{{- $isDedicated := eq .Values.layout "dedicated" }}
{{- $controllers := list }}
{{- range until (get (dict "single" 1 "combined" 3 "dedicated" .Values.controllers.replicas) .Values.layout | int) }}
{{- $controllers = append $controllers (printf "%s%s-%d" $name ($isDedicated | ternary "-controller" "") .) }}
{{- end }}
{{- dict
  "domain" (include "barnabas.domain" .)
  "controllers" $controllers
  "is_dedicated" $isDedicated
  "replication_factor" (include "barnabas.brokerCount" . | int | min 3)
  "protocol" (include "barnabas.protocol" .)
  "is_durable" (ne (toString .Values.durable) "false")
  "has_acls" .Values.auth.acls
  "super_users" .Values.auth.superUsers
  "external" (.Values.external.enabled | ternary (pick .Values.external "type" "host" "firstNodePort") nil)
  "has_registry" .Values.registry.enabled
  "rack_from_zone" .Values.spread.rackFromZone
  "config" .Values.config
  "apply_checksum" (empty .Values.apply | ternary "" (toJson .Values.apply | sha256sum))
  | toPrettyJson }}
{{- end }}

{{/* The fields that all pods have in common. */}}
{{- define "barnabas.podSpec" -}}
# Otherwise a service named kafka would add variables such as KAFKA_PORT, which a node reads as settings.
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- define "barnabas.container" -}}
image: {{ include "barnabas.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
{{- end }}

{{/* The volumes and mounts of the containers that run the scripts. */}}
{{- define "barnabas.volumes" -}}
- {name: chart, configMap: {name: {{ include "barnabas.name" . }}}}
- {name: run, emptyDir: {medium: Memory, sizeLimit: 8Mi}}
- {name: tmp, emptyDir: {}}
{{- with .Values.tls.secretName }}
- {name: tls, secret: {secretName: {{ quote . }}}}
{{- end }}
{{- with .Values.auth.nodeSecretName }}
- {name: auth, secret: {secretName: {{ quote . }}, items: [{key: password, path: password}]}}
{{- end }}
{{- end }}

{{- define "barnabas.volumeMounts" -}}
- {name: chart, mountPath: /etc/barnabas/chart, readOnly: true}
- {name: run, mountPath: /run/barnabas}
- {name: tmp, mountPath: /tmp}
{{- if .Values.tls.secretName }}
- {name: tls, mountPath: /etc/barnabas/tls, readOnly: true}
{{- end }}
{{- if .Values.auth.nodeSecretName }}
- {name: auth, mountPath: /etc/barnabas/auth, readOnly: true}
{{- end }}
{{- end }}
