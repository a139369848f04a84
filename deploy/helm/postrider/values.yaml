# Required: an image built from deploy/Dockerfile, with its tag or digest.
image: ""
imagePullSecrets: []
# One replica works on an outbox, and the others stand by or help with a backlog. The entries of config.outboxes are spread over them.
replicas: 2

# The relay's configuration file. It is stored in a ConfigMap, so keep passwords out of it.
# Quote off, on, yes and no, which Helm would turn into booleans.
config: {}
# To run several outboxes in each pod (see docs/relay/outboxes.md), with BILLING_PASSWORD in existingSecret:
# config:
#   database.url: postgres://relay@db/shop
#   kafka.bootstrap.servers: kafka:9092
#   outboxes:
#     - outbox: {name: shop-eu, table: eu.outbox_events}
#     - outbox: {name: billing}
#       database: {url: "mysql://relay@db2/billing", password: "${env:BILLING_PASSWORD}"}
#     - discover: {schemas: "tenant_*"}
#       outbox: {name: "shop-${tenant}"}
#       topic: "${tenant}.events"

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

# 100 outboxes need about 180 MiB when idle and up to 400 MiB when all have a backlog: request 512Mi for them.
resources:
  requests: {cpu: 100m, memory: 256Mi}
# Keep this above the longest relay.shutdown_timeout.
terminationGracePeriodSeconds: 45
podAnnotations: {}
nodeSelector: {}
tolerations: []

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
