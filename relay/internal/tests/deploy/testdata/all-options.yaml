# Sets every value of the chart. Helm reads numbers as floats, which print as 1e+06 from a million up.
image: registry.example.com/postrider:1
imagePullSecrets: [{name: registry}]
replicas: 3
nameOverride: postrider
config:
  database.url: postgres://relay@db/shop
  kafka: {bootstrap.servers: "kafka:9092", max.request.size: 10000000}
  outboxes:
    - outbox: {name: shop}
      kafka: {max.request.size: 2000000}
existingSecret: shop-relay
env:
  - {name: GOMEMLIMIT, value: 400000000}
  - {name: TEXT, value: 'a: "b", {c}'}
  - {name: EMPTY, value: ""}
  - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
volumes: [{name: archive, emptyDir: {sizeLimit: 1000000000}}]
volumeMounts: [{name: archive, mountPath: /archive}]
console: {tokenSecret: shop-console, service: true}
resources:
  requests: {cpu: 0.5, memory: 512Mi}
  limits: {memory: 1000000000}
terminationGracePeriodSeconds: 1000000
podAnnotations: {example.com/build: 20260101, example.com/scrape: true}
nodeSelector: {kubernetes.io/os: linux}
tolerations: [{key: dedicated, operator: Exists}]
podMonitor: {enabled: true, labels: {release: prometheus}}
serviceAccount: {create: true, name: shop-relay, annotations: {eks.amazonaws.com/role-arn: "arn:aws:iam::1:role/relay"}, automount: true}
commonLabels: {team: payments, cost-center: 20260101}
podLabels: {azure.workload.identity/use: true, team: shop, app.kubernetes.io/name: other}
initContainers:
  - name: proxy
    image: registry.example.com/proxy:1
    restartPolicy: Always
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
extraContainers:
  - name: refresher
    image: registry.example.com/refresher:1
    securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: Exists}]}]
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {team: shop}}}
priorityClassName: system-cluster-critical
podSecurityContext: {fsGroup: null, runAsUser: 1000650000}
securityContext: {runAsGroup: 1000650000}
