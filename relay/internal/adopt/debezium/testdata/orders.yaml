# The same connector as orders.json, which inherits its converters from the worker.
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnect
metadata:
  name: cdc
spec:
  bootstrapServers: kafka:9092
  config:
    key.converter: &text org.apache.kafka.connect.storage.StringConverter
    value.converter: *text
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata: {name: search-sink}
spec: {class: com.example.Sink}
---
apiVersion: kafka.strimzi.io/v1beta2
kind: KafkaConnector
metadata:
  name: orders
  labels:
    strimzi.io/cluster: cdc
spec:
  class: io.debezium.connector.postgresql.PostgresConnector
  tasksMax: 1
  config:
    database.hostname: db.example
    database.port: 6543
    database.user: cdc
    database.password: ${secrets:cdc/db:password}
    database.dbname: shop
    database.sslmode: require
    table.include.list : 'sales\.outboxevent'
    transforms: box
    transforms.box.type: io.debezium.transforms.outbox.EventRouter
    transforms.box.route.topic.replacement: ${routedByValue}.events
    transforms.box.route.tombstone.on.empty.payload: true
    transforms.box.table.fields.additional.placement: >-
      type:header:eventType,
      id:header:eventId
