{{- if .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  jobLabel: app.kubernetes.io/instance
  selector:
    matchLabels: {{ include "postrider.labels" . }}
  podMetricsEndpoints:
    - port: http
{{- end }}
