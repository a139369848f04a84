# Postrider's configuration. A key that stands behind a # has the value shown there.
# Every key is also a variable, relay.poll_interval is POSTRIDER_RELAY_POLL_INTERVAL, and a flag:
# --set relay.poll_interval=1s. Flags win over variables, variables over this file.

# Where the outbox table is.
database:
  # postgres://user@host:5432/name, mysql://user@host:3306/name, mariadb://…, sqlite:file.db
  url: postgres://app@localhost:5432/app
  # The user. It replaces one in the URL, unless the URL comes from a stronger place.
  #user: ""
  # The password; any characters. It replaces one in the URL, unless the URL comes from a stronger place:
  # flags win over variables, and variables over this file. Better kept out of it:
  # POSTRIDER_DATABASE_PASSWORD, or a file named by POSTRIDER_DATABASE_PASSWORD_FILE.
  #password: ""

# The properties of the Java client, by their own names. As variables: sasl.jaas.config is
# POSTRIDER_KAFKA_SASL_JAAS_CONFIG, or a file named by POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE.
kafka:
  bootstrap.servers: localhost:9092

# How the table looks.
outbox:
  # The group of relays that work on this table together.
  #name: outbox
  # A known table: article-mysql, article-postgres, postrider.
  preset: postrider
  # The table, with its schema if need be: billing.outbox_events.
  #table: outbox_events
  # The table's names for the columns. - stands for a column that the table does not have, "a|b"
  # for the first of two that exists, "a?" for one that may be missing.
  columns:
    #id: id
    #event_id: event_id
    #aggregate_type: aggregate_type
    #aggregate_id: aggregate_id
    #event_type: event_type
    #topic: topic
    #message_key: message_key
    #payload: payload
    #headers: headers
    #status: status
    #retry_count: retry_count
    #next_retry_at: next_retry_at
    #last_error: last_error
    #created_at: created_at
    #updated_at: updated_at
    #sent_at: sent_at
    #kafka_topic: kafka_topic
    #kafka_partition: kafka_partition
    #kafka_offset: kafka_offset
  # The table's words in the status column. failed may be the word of new: then next_retry_at tells.
  states:
    #new: NEW
    #sending: SENDING
    #sent: SENT
    #failed: FAILED
    #dead: DEAD
  # The zone of time columns without zone, such as UTC or Asia/Shanghai. Empty: the session's
  # own, which is what the service's NOW() used.
  #time_zone: ""

# The topic of events whose row names none; the first route that matches decides. For example:
#   - {match: {aggregate_type: Order}, topic: orders}
#   - {match: {event_type: UserDeleted}, topic: "users-${event_type}", key: "${aggregate_id}", partition: 0}
#routes: []

# The topic of events that match no route. Variables: ${aggregate_type}, ${aggregate_id}, ${event_type}, ${message_key}.
#topic: "${aggregate_type}-events"

# How a record looks.
record:
  # The names of the headers; postrider is the only profile so far.
  #profile: postrider
  # none: the value is the payload's bytes. json: {eventId, eventType, aggregateId, occurredAt, payload}.
  #envelope: none
  # The content-type header of events whose row names none.
  #content_type: application/json
  headers:
    # Row headers that never leave, such as [authorization, cookie].
    #deny: []

# How events are read, sent and marked.
relay:
  # The relay's name in locks and logs. Empty: the host's name.
  #name: ""
  # poll is the only source so far.
  #source: poll
  # lanes: any number of relays share the keys by a consumer group; keys keep their order.
  # single: one relay at a time, others stand by; keys keep their order. Kafka needs no group for it.
  # rows: any number of relays, a claim is written to each row; no order between relays, nor after a crash.
  #claim: lanes
  # claim: lanes only: into how many lanes the keys fall, for good: the control topic <outbox.name>.postrider has as many partitions.
  #lanes: 16
  # How many flows send side by side, each its own share of the keys. While few events come, one sends them all.
  #flows: 2
  # claim: lanes only: how long a relay that is silent keeps its lanes. Brokers refuse less than 6s unless told otherwise.
  # With kafka.group.protocol: consumer the brokers decide.
  #session_timeout: 10s
  # exactly-once: readers of committed records (isolation.level=read_committed) see each once. Needs claim: lanes and Kafka 4.
  # at-least-once: after a crash some events come twice, with the same id. The default with claim: single and rows.
  #delivery: exactly-once
  # The most events, and bytes of events, that are read at once.
  #batch: 3000
  #batch_bytes: 8MiB
  # The sleep when nothing is due. While there is work there is none.
  #poll_interval: 500ms
  # What happens to an event that Kafka refuses. An outage of Kafka uses up no attempts.
  retry:
    # The wait grows from initial by factor up to max; jitter is the share of it that is random.
    backoff:
      #initial: 1s
      #factor: 2
      #max: 5m
      #jitter: 0.2
    # In place of backoff and max_attempts: the waits, then dead. For example [10s, 30s, 1m, 5m, 30m].
    #schedule: []
    # The attempts after which an event is dead.
    #max_attempts: 16
    # hold: later events of its key wait until a person decides. skip: they go on.
    #on_dead: hold
    # A topic that gets a copy of each dead event. Empty: none.
    #dead_letter_topic: ""
  # The age at which a row that any relay left in SENDING is reclaimed.
  #claim_timeout: 1m
  # mark: rows stay, marked as sent. delete: rows are deleted.
  #after_send: mark
  # The longest that a relay takes to end after SIGTERM.
  #shutdown_timeout: 30s
  # How long an event waits for its topic to be created before it is dead.
  #unknown_topic_grace: 5m
  # Create topics that do not exist. 0: never; -1: as the broker's defaults say.
  create_topics:
    #partitions: 0
    #replication_factor: 0

http:
  # Health, metrics and API; off switches them off. There is no authentication: keep it away from strangers.
  #listen: "127.0.0.1:8080"

log:
  # debug, info, warn, error
  #level: info
  # json, text; auto is text on a terminal and json elsewhere.
  #format: auto
