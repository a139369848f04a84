{{- if include "postrider.enabled" .Values.console.service }}
apiVersion: v1
kind: Service
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" (list .) }}
spec:
  selector: {{ include "postrider.selector" . }}
  # A database outage fails readiness, and the console must stay reachable to report it.
  publishNotReadyAddresses: true
  ports:
    - {name: http, port: 8080, targetPort: http}
{{- end }}
