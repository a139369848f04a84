{{- define "postrider.name" -}}
{{ printf "%s-postrider" .Release.Name }}
{{- end }}

{{- define "postrider.labels" -}}
{app.kubernetes.io/name: postrider, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}
