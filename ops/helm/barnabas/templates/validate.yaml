{{- /* Rules between values, and changes that would lose data. This file renders nothing. */}}
{{- $name := include "barnabas.name" . }}
{{- $brokers := include "barnabas.brokerCount" . | int }}
{{- if or (gt (len $name) 40) (not (regexMatch "^[a-z]([-a-z0-9]*[a-z0-9])?$" $name)) }}
{{- fail (printf "%q cannot begin the names of pods and services: set fullnameOverride to a DNS label of up to 40 characters" $name) }}
{{- end }}
{{- if and (eq .Values.layout "combined") (lt $brokers 3) }}
{{- fail "the combined layout needs brokers.replicas of 3 or more; for one node, set layout=single" }}
{{- end }}
{{- if and (or .Values.auth.usersSecretName .Values.auth.acls) (not .Values.auth.nodeSecretName) }}
{{- fail "auth.usersSecretName and auth.acls need auth.nodeSecretName, which enables authentication" }}
{{- end }}
{{- if and .Values.auth.superUsers (not .Values.auth.acls) }}
{{- fail "auth.superUsers has no effect without auth.acls=true" }}
{{- end }}
{{- $hasAuthorizer := or .Values.auth.acls (include "barnabas.setsKey" (list . "authorizer.class.name")) }}
{{- if and .Values.auth.nodeSecretName (.Values.apply | default dict).acls (not $hasAuthorizer) }}
{{- fail "apply.acls needs auth.acls=true: without it, every user that logs in may do everything" }}
{{- end }}
{{- with .Values.watch }}
{{- if and .enabled (not .secretName) }}
{{- fail "watch.enabled needs watch.secretName: a Secret with the receivers' URLs in the key webhook, ping or both" }}
{{- end }}
{{- end }}
{{- /* With --reuse-values, an older release lacks the values that allow these, which then count as false. */}}
{{- if .Values.external.enabled }}
{{- if not (or (include "barnabas.hasExternalLogins" .) .Values.external.allowAnonymous) }}
{{- fail "anyone who reaches the external ports could read and delete all data: set tls.secretName with auth.nodeSecretName or with ssl.client.auth=required in config, or set external.allowAnonymous=true" }}
{{- end }}
{{- if and .Values.auth.nodeSecretName (not .Values.tls.secretName) (not .Values.external.allowPlaintextLogins) }}
{{- fail "logins and records would cross the external ports unencrypted: set tls.secretName, or external.allowPlaintextLogins=true" }}
{{- end }}
{{- end }}
{{- if and .Values.external.enabled (eq .Values.external.type "LoadBalancer") }}
{{- if or (not .Values.external.host) (and (gt $brokers 1) (not (contains "{ordinal}" .Values.external.host))) }}
{{- fail "each load balancer needs a name of its own: set external.host, such as kafka-{ordinal}.example.com" }}
{{- end }}
{{- end }}
{{- range list "node.id" "broker.id" "process.roles" "listeners" "advertised.listeners" "listener.security.protocol.map" "inter.broker.listener.name" "controller.listener.names" "controller.quorum.voters" "controller.quorum.bootstrap.servers" "controller.quorum.auto.join.enable" "log.dir" "log.dirs" "metadata.log.dir" "metrics.host" "metrics.port" "super.users" }}
{{- if hasKey $.Values.config . }}
{{- fail (printf "config cannot have %s, because the chart sets it" .) }}
{{- end }}
{{- end }}
{{- range list "app.kubernetes.io/name" "app.kubernetes.io/instance" "app.kubernetes.io/component" "app.kubernetes.io/managed-by" "helm.sh/chart" "barnabas/node" }}
{{- if hasKey ($.Values.commonLabels | default dict) . }}
{{- fail (printf "commonLabels cannot have %s, because the chart sets it" .) }}
{{- end }}
{{- end }}
{{- range $key, $own := include "barnabas.selector" . | fromYaml }}
{{- if ne (get ($.Values.podLabels | default dict) $key | default $own) $own }}
{{- fail (printf "podLabels cannot change %s, because the chart sets it" $key) }}
{{- end }}
{{- end }}
{{- if hasKey (.Values.podAnnotations | default dict) "checksum/settings" }}
{{- fail "podAnnotations cannot have checksum/settings, because the chart sets it to restart the pods when settings change" }}
{{- end }}

{{- /* `lookup` finds nothing under `helm template`; hooks/check.py refuses these changes there. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $before := dig "metadata" "annotations" "barnabas/layout" $.Values.layout . }}
{{- if and (ne $before $.Values.layout) (ne (print $before " " $.Values.layout) "single combined") }}
{{- fail (printf "the layout cannot change from %s to %s: the cluster would lose its controllers" $before $.Values.layout) }}
{{- end }}
{{- $protocol := include "barnabas.protocol" $ }}
{{- if and (ne $.Values.layout "single") (ne $protocol (dig "metadata" "annotations" "barnabas/protocol" $protocol .)) }}
{{- fail "a rolling update cannot switch TLS or authentication, because old and new pods could not reach each other: uninstall the release, which keeps the volumes, and install it again" }}
{{- end }}
{{- if and (gt (int .spec.replicas) $brokers) (not $.Values.brokers.allowScaleDown) }}
{{- fail (printf "this would remove the brokers from id %d on: run `barnabas cluster decommission ID` for each, and then set brokers.allowScaleDown=true" $brokers) }}
{{- end }}
{{- end }}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-controller") }}
{{- if gt (int .spec.replicas) (int $.Values.controllers.replicas) }}
{{- fail "controllers.replicas cannot be lowered: the removed controllers would remain voters" }}
{{- end }}
{{- end }}
