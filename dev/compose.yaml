# The same servers on the same ports with Docker Compose, for machines that are no Debian:
#
#   docker compose --env-file dev/versions.sh -f dev/compose.yaml up -d --wait
#
# dev/test does this by itself, for the servers that its tier needs. Versions and ports are those of versions.sh.
name: postrider-dev

x-check: &check
  interval: 1s
  timeout: 5s
  retries: 120

x-postgres: &postgres
  environment:
    POSTGRES_HOST_AUTH_METHOD: scram-sha-256
    POSTGRES_PASSWORD: unused
    POSTGRES_INITDB_ARGS: -A trust -E UTF8 --locale=C.UTF-8
  configs: [{ source: pg_hba, target: /etc/pg_hba.conf }]
  command: >-
    postgres -c hba_file=/etc/pg_hba.conf -c max_connections=200 -c max_prepared_transactions=20 -c wal_level=logical
    -c max_replication_slots=20 -c max_wal_senders=20 -c max_slot_wal_keep_size=4GB
  healthcheck:
    <<: *check
    test: [CMD, psql, -h, 127.0.0.1, -U, postgres, -c, SELECT 1]

services:
  postgres:
    <<: *postgres
    image: postgres:${POSTGRES_VERSION:?use --env-file dev/versions.sh}
    ports: ["127.0.0.1:${POSTGRES_PORT}:5432"]

  postgres-newest:
    <<: *postgres
    image: postgres:${POSTGRES_NEWEST_VERSION}
    ports: ["127.0.0.1:${POSTGRES_NEWEST_PORT}:5432"]

  mysql:
    image: mysql:${MYSQL_IMAGE_VERSION}
    environment:
      MYSQL_ALLOW_EMPTY_PASSWORD: "yes"
      MYSQL_DATABASE: postrider_test
    command: >-
      mysqld --max-connections=300 --mysqlx=OFF --server-id=1 --log-bin=binlog
      --gtid-mode=ON --enforce-gtid-consistency=ON --binlog-row-metadata=FULL
    ports: ["127.0.0.1:${MYSQL_PORT}:3306"]
    healthcheck:
      <<: *check
      test: [CMD, mysqladmin, --protocol=tcp, -h, 127.0.0.1, -u, root, ping]

  mariadb:
    image: mariadb:${MARIADB_IMAGE_VERSION}
    environment:
      MARIADB_ALLOW_EMPTY_ROOT_PASSWORD: "yes"
      MARIADB_DATABASE: postrider_test
    command: mariadbd --max-connections=300 --server-id=1 --log-bin=binlog --binlog-format=ROW --log-slave-updates --binlog-row-metadata=FULL
    ports: ["127.0.0.1:${MARIADB_PORT}:3306"]
    healthcheck:
      <<: *check
      test: [CMD, mariadb-admin, --protocol=tcp, -h, 127.0.0.1, -u, root, ping]

  kafka:
    image: apache/kafka:${KAFKA_VERSION}
    environment:
      KAFKA_HEAP_OPTS: -Xms512m -Xmx512m
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_NODE_ID: "1"
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:${KAFKA_CONTROLLER_PORT}
      KAFKA_LISTENERS: PLAINTEXT://:${KAFKA_PORT},CONTROLLER://:${KAFKA_CONTROLLER_PORT}
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://127.0.0.1:${KAFKA_PORT}
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_INTER_BROKER_LISTENER_NAME: PLAINTEXT
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT
      KAFKA_NUM_PARTITIONS: "8"
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: "1"
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: "1"
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_REPLICATION_FACTOR: "1"
      KAFKA_SHARE_COORDINATOR_STATE_TOPIC_MIN_ISR: "1"
      KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS: "0"
      KAFKA_GROUP_CONSUMER_MIN_SESSION_TIMEOUT_MS: "6000"
      KAFKA_GROUP_CONSUMER_MIN_HEARTBEAT_INTERVAL_MS: "500"
      KAFKA_LOG_RETENTION_MS: "-1"
      KAFKA_LOG_RETENTION_BYTES: "1073741824"
      KAFKA_LOG_SEGMENT_BYTES: "268435456"
    ports: ["127.0.0.1:${KAFKA_PORT}:${KAFKA_PORT}"]
    healthcheck:
      <<: *check
      interval: 3s # each is a start of Java
      test: [CMD-SHELL, "/opt/kafka/bin/kafka-broker-api-versions.sh --bootstrap-server 127.0.0.1:${KAFKA_PORT}"]

  pgbouncer:
    build:
      dockerfile_inline: |
        FROM debian:12-slim
        RUN apt-get update && apt-get install -y --no-install-recommends pgbouncer
        USER postgres
        CMD ["pgbouncer", "/etc/pgbouncer.ini"]
    configs:
      - { source: pgbouncer, target: /etc/pgbouncer.ini }
      - { source: pgbouncer_users, target: /etc/pgbouncer-users.txt }
    depends_on: { postgres: { condition: service_healthy } }
    ports: ["127.0.0.1:${PGBOUNCER_PORT}:6432"]

configs:
  # The superuser needs no password; every other role does, so that a test can see one refused.
  pg_hba:
    content: |
      local all all trust
      host all postgres all trust
      host replication postgres all trust
      host all all all scram-sha-256
      host replication all all scram-sha-256
  pgbouncer:
    content: |
      [databases]
      * = host=postgres port=5432
      [pgbouncer]
      listen_addr = 0.0.0.0
      listen_port = 6432
      unix_socket_dir =
      auth_type = trust
      auth_file = /etc/pgbouncer-users.txt
      pool_mode = transaction
      default_pool_size = 20
      max_client_conn = 200
      server_login_retry = 0.2
  pgbouncer_users:
    content: |
      "postgres" ""
