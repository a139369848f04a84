apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "postrider.name" . }}
  labels: {{ include "postrider.labels" (list .) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "postrider.selector" . }}
