{{- /*
Helm keeps a dotted key beside a nested one, and the relay refuses the result. A template cannot tell which of the two
came from --set, so this fails before the running pods' ConfigMap is replaced.
*/}}
{{- define "postrider.checkConfig" -}}
{{- $spellings := dict }}
{{- include "postrider.collectKeys" (list $spellings "config" .Values.config) }}
{{- range $key, $spelling := $spellings }}
{{- $section := regexFind `^config\.(outboxes\[\d+\]\.)?kafka\\?\.` $spelling }}
{{- $property := trimPrefix $section $spelling }}
{{- if and $section (regexMatch `[^\\]\.` $property) }}
{{- $escaped := $property | replace `\.` "." | replace "." `\.` }}
{{- fail (printf "%s is nested, but a Kafka property is one key\nescape its dots: --set '%s%s=VALUE'" $key $section $escaped) }}
{{- end }}
{{- end }}
{{- end }}

{{- /* Takes a dict, a key as --set spells it, and its value. Records the spelling of each key that has a single value or a list. */}}
{{- define "postrider.collectKeys" -}}
{{- $spellings := index . 0 }}{{ $spelling := index . 1 }}{{ $value := index . 2 }}
{{- if kindIs "map" $value }}
{{- range $name, $inner := $value }}
{{- include "postrider.collectKeys" (list $spellings (printf "%s.%s" $spelling (replace "." `\.` $name)) $inner) }}
{{- end }}
{{- else }}
{{- $key := replace `\.` "." $spelling }}
{{- with get $spellings $key }}
{{- fail (printf "one key is set twice, as '%s' and as '%s'\nspell it the same way in every values file and --set, where \\. stands for a dot inside a key" . $spelling) }}
{{- end }}
{{- $_ := set $spellings $key $spelling }}
{{- if kindIs "slice" $value }}
{{- range $i, $item := $value }}{{ include "postrider.collectKeys" (list $spellings (printf "%s[%d]" $spelling $i) $item) }}{{ end }}
{{- end }}
{{- end }}
{{- end }}
