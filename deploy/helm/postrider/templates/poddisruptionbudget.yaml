apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "postrider.labels" . }}
