{{- /* The default is not .Chart.Name, which is the alias, because an installed Deployment cannot change its selector. */}}
{{- define "postrider.app" -}}
{{ .Values.nameOverride | default "postrider" }}
{{- end }}

{{- define "postrider.name" -}}
{{ printf "%s-%s" .Release.Name (include "postrider.app" .) }}
{{- end }}

{{- define "postrider.selector" -}}
{app.kubernetes.io/name: {{ include "postrider.app" . | quote }}, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- /* Takes the root context and further labels. The selector's labels win, because a Deployment cannot change them. */}}
{{- define "postrider.labels" -}}
{{- $labels := dict }}
{{- range concat (list (first .).Values.commonLabels) (rest .) (list (include "postrider.selector" (first .) | fromYaml)) }}
{{- range $name, $value := . }}{{ $_ := set $labels $name $value }}{{ end }}
{{- end }}
{{- include "postrider.strings" $labels }}
{{- end }}

{{- /* A template takes the string "false", as from --set-string, for true. */}}
{{- define "postrider.enabled" -}}
{{ if and . (ne (toString .) "false") }}true{{ end }}
{{- end }}

{{- define "postrider.strings" -}}
{ {{- range $name, $value := . }}{{ quote $name }}: {{ include "postrider.string" $value }}, {{ end -}} }
{{- end }}

{{- define "postrider.serviceAccount" -}}
{{- $account := .Values.serviceAccount | default dict }}
{{- if and $account.annotations (not $account.create) }}
{{- fail "serviceAccount.annotations need serviceAccount.create: true; annotate an existing account yourself" }}
{{- end }}
{{- $account.name | default (and $account.create (include "postrider.name" .)) | default "" }}
{{- end }}

{{- /* A scalar as a quoted string. Helm reads numbers as floats, and quote alone would print 10000000 as 1e+07. */}}
{{- define "postrider.string" -}}
{{ kindIs "string" . | ternary . (toJson .) | quote }}
{{- end }}
