# Required: an image built from deploy/Dockerfile, with its tag or digest.
image: ""
imagePullSecrets: []
replicas: 2

# The relay's configuration file. It is stored in a ConfigMap, so keep passwords out of it.
config: {}
# A Secret whose keys become environment variables, such as POSTRIDER_DATABASE_PASSWORD.
existingSecret: ""
# Further variables, as {name, value} or {name, valueFrom}.
env: []
# For certificates and archives.
volumes: []
volumeMounts: []

console:
  # A Secret of token files, mounted at /etc/postrider-tokens. Name them in config, under http.auth.
  tokenSecret: ""
  # Creates a Service for an ingress or proxy.
  service: false

resources:
  requests: {cpu: 100m, memory: 256Mi}
# Keep this above relay.shutdown_timeout.
terminationGracePeriodSeconds: 45
podAnnotations: {}
nodeSelector: {}
tolerations: []

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
