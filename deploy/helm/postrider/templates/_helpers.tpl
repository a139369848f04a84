{{- define "postrider.name" -}}
{{ printf "%s-postrider" .Release.Name }}
{{- end }}

{{- define "postrider.labels" -}}
{app.kubernetes.io/name: postrider, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- /* A scalar as a quoted string. Helm reads numbers as floats, and quote alone would print 10000000 as 1e+07. */}}
{{- define "postrider.string" -}}
{{ kindIs "string" . | ternary . (toJson .) | quote }}
{{- end }}
