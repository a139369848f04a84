# A local trial stack: one broker, no TLS and a fixed password and token. See docs/relay/deployment.md.
name: postrider

x-postrider: &postrider
  build: {context: .., dockerfile: deploy/Dockerfile}
  read_only: true
  cap_drop: [ALL]
  environment:
    POSTRIDER_DATABASE_URL: postgres://postgres@postgres:5432/shop?sslmode=disable
    POSTRIDER_DATABASE_PASSWORD: &password local-trial
    POSTRIDER_KAFKA_BOOTSTRAP_SERVERS: kafka:19092
    POSTRIDER_RELAY_CREATE_TOPICS_PARTITIONS: "8"
    POSTRIDER_RELAY_CREATE_TOPICS_REPLICATION_FACTOR: "1"
    POSTRIDER_HTTP_AUTH_OPERATOR_TOKEN_FILE: /run/secrets/console
  secrets: [console]

services:
  schema:
    <<: *postrider
    command: [schema, apply]
    depends_on:
      postgres: {condition: service_healthy}

  relay:
    <<: *postrider
    deploy: {replicas: 2}
    ports: ["127.0.0.1::8080"] # a free host port for each replica
    restart: unless-stopped
    stop_grace_period: 45s # longer than relay.shutdown_timeout
    depends_on:
      schema: {condition: service_completed_successfully}
      kafka: {condition: service_healthy}

  postgres:
    image: postgres:18
    environment: {POSTGRES_DB: shop, POSTGRES_PASSWORD: *password}
    ports: ["127.0.0.1:5432:5432"]
    volumes: ["postgres:/var/lib/postgresql"]
    healthcheck:
      test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres]
      interval: 2s
      retries: 60

  kafka:
    image: apache/kafka:4.3.1
    environment:
      KAFKA_NODE_ID: "1"
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: INTERNAL
      KAFKA_LISTENERS: INTERNAL://:19092,HOST://:9092,CONTROLLER://:9093
      KAFKA_ADVERTISED_LISTENERS: INTERNAL://kafka:19092,HOST://127.0.0.1:9092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INTERNAL:PLAINTEXT,HOST:PLAINTEXT,CONTROLLER:PLAINTEXT
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_LOG_DIRS: /var/lib/kafka/data
    ports: ["127.0.0.1:9092:9092"]
    volumes: ["kafka:/var/lib/kafka/data"]
    healthcheck:
      test: [CMD, /opt/kafka/bin/kafka-broker-api-versions.sh, --bootstrap-server, "kafka:19092"]
      interval: 10s
      retries: 30

  prometheus:
    image: prom/prometheus:v3.5.0
    ports: ["127.0.0.1:9090:9090"]
    volumes: ["./prometheus:/etc/prometheus:ro"]

  grafana:
    image: grafana/grafana:12.1.0
    environment: {GF_AUTH_ANONYMOUS_ENABLED: "true"}
    ports: ["127.0.0.1:3000:3000"]
    volumes: ["./grafana:/etc/grafana/dashboards:ro"]
    configs:
      - {source: datasources, target: /etc/grafana/provisioning/datasources/postrider.yaml}
      - {source: dashboards, target: /etc/grafana/provisioning/dashboards/postrider.yaml}

configs:
  datasources:
    content: |
      apiVersion: 1
      datasources: [{name: Prometheus, type: prometheus, access: proxy, url: "http://prometheus:9090", isDefault: true}]
  dashboards:
    content: |
      apiVersion: 1
      providers: [{name: postrider, type: file, options: {path: /etc/grafana/dashboards}}]

secrets:
  console: {file: ./compose.token}

volumes:
  postgres:
  kafka:
