# Required: an image built from deploy/Dockerfile, with its tag or digest.
image: ""
imagePullSecrets: []
# One replica works on an outbox, and the others stand by or help with a backlog. The entries of config.outboxes are spread over them.
replicas: 2
# Replaces "postrider" in the objects' names (RELEASE-postrider) and selectors. Copies of this chart in one parent chart need different names.
# Changing it replaces the objects, without a rolling update.
nameOverride: ""

# The relay's configuration file. It is stored in a ConfigMap, so keep passwords out of it. The chart sets http.listen.
# Quote off, on, yes and no, which Helm would turn into booleans.
# Nest the keys, so that --set can override them. A Kafka property is one key: --set 'config.kafka.bootstrap\.servers=kafka:9092'.
config: {}
# To run several outboxes in each pod (see docs/relay/outboxes.md), with BILLING_PASSWORD in existingSecret:
# config:
#   database:
#     url: postgres://relay@db/shop
#   kafka:
#     bootstrap.servers: kafka:9092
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
# For certificates and archives. /tmp is an emptyDir unless you mount something there.
volumes: []
volumeMounts: []

console:
  # A Secret of token files, mounted at /etc/postrider-tokens. Name them in config, under http.auth.
  tokenSecret: ""
  # Creates a Service for an ingress or proxy.
  service: false

# Request 512Mi for 100 outboxes. docs/internals/benchmarks.md has the measurements.
resources:
  requests: {cpu: 100m, memory: 256Mi}
# Keep this above the longest relay.shutdown_timeout.
terminationGracePeriodSeconds: 45

# Without a name or create, the pods use the namespace's default account.
serviceAccount:
  create: false
  name: ""
  # For a cloud identity, such as eks.amazonaws.com/role-arn. They need create.
  annotations: {}
  # Mounts a token for the Kubernetes API. The relay needs none, but a sidecar may.
  automount: false

# commonLabels go on every object, including the pods.
commonLabels: {}
podLabels: {}
podAnnotations: {}

# Containers, as Kubernetes defines them. Put a database proxy into initContainers with restartPolicy: Always,
# so that it starts before the relay and stops after it. Each needs its own securityContext in a restricted namespace.
initContainers: []
extraContainers: []

nodeSelector: {}
tolerations: []
affinity: {}
topologySpreadConstraints: []
priorityClassName: ""

# Your fields are merged with these. On OpenShift, which assigns the group, set fsGroup: null.
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

# Needs the Prometheus Operator.
podMonitor:
  enabled: false
  labels: {}
