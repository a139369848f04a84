{{- if (.Values.serviceAccount).create }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "postrider.serviceAccount" . | quote }}
  labels: {{ include "postrider.labels" (list .) }}
  annotations: {{ include "postrider.strings" .Values.serviceAccount.annotations }}
{{- end }}
