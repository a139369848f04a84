{{- include "postrider.checkConfig" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" (list .) }}
data:
  postrider.yaml: |
    {{- toYaml .Values.config | nindent 4 }}
