{{/*
The value of a broker setting in lower case, or nothing if it is not set: include "barnabas.valueOf" (list $ KEY)
extraEnv overrides config. A variable from a Secret or a ConfigMap has the value "unknown", and so do two that differ.
*/}}
{{- define "barnabas.valueOf" -}}
{{- $values := (first .).Values }}
{{- $key := last . }}
{{- $found := list }}
{{- range $values.extraEnv }}
{{- if regexMatch (printf "^KAFKA_(CFG_)?%s$" ($key | upper | replace "." "_")) .name }}
{{- $found = append $found (.value | default "unknown" | toString | trim | lower) }}
{{- end }}
{{- end }}
{{- if gt (len (uniq $found)) 1 }}unknown
{{- else if $found }}{{ first $found }}
{{- else if hasKey $values.config $key }}{{ get $values.config $key | toString | trim | lower | default "unknown" }}
{{- end }}
{{- end }}

{{/* Not empty if every client of the external ports must log in, with a password or a certificate. */}}
{{- define "barnabas.hasExternalLogins" -}}
{{- $ofListener := include "barnabas.valueOf" (list . "listener.name.external.ssl.client.auth") }}
{{- $clientAuth := $ofListener | default (include "barnabas.valueOf" (list . "ssl.client.auth")) }}
{{- if or .Values.auth.nodeSecretName (and .Values.tls.secretName (eq $clientAuth "required")) }}yes{{ end }}
{{- end }}
