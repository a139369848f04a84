{{- /*
Helm lets two copies of a chart overwrite each other's objects. A subchart cannot see its siblings, but all of them share
the .Release map, so each records its name there. Copies with equal values lose nothing, and pass.

A release that was installed like this must still upgrade. Its warning is an object, because Helm hides a subchart's notes.
*/}}
{{- $name := include "postrider.name" . }}
{{- $key := print "postrider/" $name }}
{{- $own := dict "chart" .Chart.Name "values" (toJson .Values | sha256sum) }}
{{- $other := get .Release $key | default $own }}
{{- $_ := set .Release $key (merge (dict "warned" (or $other.warned (ne $other.values $own.values))) $own) }}
{{- if and (ne $other.values $own.values) (not $other.warned) }}
{{- $warning := printf "the charts %s and %s both create the Deployment %s, so only one of them runs\nset a different nameOverride in the values of one of them" $other.chart $own.chart $name }}
{{- if or .Values.nameOverride (not .Release.IsUpgrade) }}{{ fail $warning }}{{ end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-name-conflict
data:
  warning: {{ quote $warning }}
{{- end }}
