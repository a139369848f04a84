{{- if include "postrider.enabled" .Values.podMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.strings" (merge dict (.Values.podMonitor.labels | default dict) (.Values.commonLabels | default dict)) }}
spec:
  jobLabel: app.kubernetes.io/instance
  selector:
    matchLabels: {{ include "postrider.selector" . }}
  podMetricsEndpoints:
    - port: http
      {{- if ne (include "postrider.app" .) "postrider" }}
      # The alerts tell outboxes apart by their job, so the copies in one release must not share it.
      relabelings: [{action: replace, targetLabel: job, replacement: {{ include "postrider.name" . }}}]
      {{- end }}
{{- end }}
