# An outbox is identified by namespace, job and outbox; absent labels are ignored. See docs/runbook.md.
# Every relay reports the whole table, so table gauges are aggregated with max.
groups:
  - name: postrider-relay
    rules:
      # 1 while a relay has the outbox, and 0 once it is retired: a process with an outboxes list has run on without it
      # for 3 minutes, which is longer than a shutdown takes. Only outboxes of such a list have outbox_failures_total.
      - record: outbox:expected
        expr: |-
          group by (namespace, job, outbox) (outbox_build_info)
          or 0 * group by (namespace, job, outbox) (
            last_over_time(outbox_failures_total[10m]) and on (namespace, job, instance) outbox_discovery_problems
            unless on (namespace, job, outbox) last_over_time(outbox_build_info[3m])
          )

      - alert: OutboxRelayDown
        # Service discovery removes stopped relays, so `up` cannot report this.
        # The second `unless` covers the minutes until a retirement is recorded, the third a process without tenants.
        expr: |-
          group by (namespace, job, outbox) (last_over_time(outbox:expected[1d]) == 1)
          unless on (namespace, job, outbox) outbox_build_info
          unless on (namespace, job, outbox) (
            last_over_time(outbox_failures_total[10m]) and on (namespace, job, instance) outbox_discovery_problems
          )
          or absent_over_time(outbox_build_info[1d])
          unless on () outbox_discovery_problems
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No relay is running
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxrelaydown

      - alert: OutboxInstanceDown
        expr: |-
          up == 0 and on (namespace, job, instance) (
            last_over_time(outbox_build_info[1d]) or last_over_time(outbox_discovery_problems[1d])
          )
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A relay cannot be scraped
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxinstancedown

      - alert: OutboxKeepsFailing
        # Restarts are at most 30 seconds apart. A single failure leaves the window before `for` has passed.
        expr: sum by (namespace, job, outbox) (increase(outbox_failures_total[3m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An outbox fails again after every restart
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxkeepsfailing

      - alert: OutboxDiscoveryProblems
        expr: max by (namespace, job) (outbox_discovery_problems) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Tenant discovery fails, or a tenant was refused
          description: Start with `postrider status`
          runbook: docs/runbook.md#outboxdiscoveryproblems

      - alert: OutboxDatabaseDown
        expr: outbox_database_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A relay cannot query the outbox table
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxdatabasedown

      - alert: OutboxKafkaDown
        expr: outbox_kafka_up == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A relay cannot reach any Kafka broker
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxkafkadown

      - alert: OutboxStalled
        expr: max by (namespace, job, outbox) (outbox_stalled) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Events or unread log are waiting and no relay makes progress
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxstalled

      - alert: OutboxBacklogHigh
        # The gauge stops at 10,000: keep the threshold below that.
        expr: max by (namespace, job, outbox) (outbox_pending_count) > 5000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 5,000 events are pending
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxbackloghigh

      - alert: OutboxEventsDelayed
        expr: max by (namespace, job, outbox) (outbox_oldest_pending_age_seconds) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The oldest unsent event is over a minute old
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxeventsdelayed

      - alert: OutboxEventsStuck
        expr: max by (namespace, job, outbox) (outbox_oldest_pending_age_seconds) > 300
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The oldest unsent event is over 5 minutes old
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxeventsstuck

      - alert: OutboxFailedEvents
        expr: max by (namespace, job, outbox) (outbox_failed_count) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: FAILED events are awaiting a retry
          description: Start with `postrider events list --status FAILED{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxfailedevents

      - alert: OutboxDeadEvents
        expr: max by (namespace, job, outbox) (outbox_dead_count) > 0
        labels: {severity: critical}
        annotations:
          summary: DEAD events need an operator
          description: Start with `postrider events list --status DEAD{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxdeadevents

      - alert: OutboxKeysBlocked
        # Failed and dead events block keys too, but have their own alerts.
        expr: |-
          max by (namespace, job, outbox) (outbox_blocked_keys) > 0
          and max by (namespace, job, outbox) (outbox_failed_count + outbox_dead_count) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Keys are blocked although no event has failed
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxkeysblocked

      - alert: OutboxFailureRateHigh
        expr: |-
          sum by (namespace, job, outbox) (rate(outbox_publish_failure_total[5m])) / (
            sum by (namespace, job, outbox) (rate(outbox_publish_failure_total[5m]))
            + sum by (namespace, job, outbox) (rate(outbox_publish_success_total[5m]))
          ) > 0.05
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over 5% of publish attempts fail
          description: Start with `postrider events list --status FAILED,DEAD{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxfailureratehigh

      - alert: OutboxKafkaSlow
        # A Prometheus that scrapes native histograms has no _bucket series.
        expr: |-
          (
            histogram_quantile(0.99, sum by (namespace, job, outbox) (rate(outbox_produce_latency_seconds[5m])))
            or histogram_quantile(0.99, sum by (namespace, job, outbox, le) (rate(outbox_produce_latency_seconds_bucket[5m])))
          ) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The p99 produce latency is over a second
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxkafkaslow

      - alert: OutboxUnmarkedEvents
        expr: max by (namespace, job, outbox) (outbox_unmarked_events) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The table rejects status updates
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxunmarkedevents

      - alert: OutboxUnknownStatus
        expr: max by (namespace, job, outbox) (outbox_unknown_status_count) > 0
        labels: {severity: warning}
        annotations:
          summary: Rows with an unknown status are not being sent
          description: Start with `postrider events list --status UNKNOWN{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxunknownstatus

      - alert: OutboxTopicHasGrown
        expr: max by (namespace, job, outbox) (outbox_grown_topics) > 0
        labels: {severity: warning}
        annotations:
          summary: A topic has new partitions that get no keys
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxtopichasgrown

      - alert: OutboxSweepFoundEvents
        expr: sum by (namespace, job, outbox) (increase(outbox_sweep_found_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: The sweep found events behind the cursor in the last hour
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxsweepfoundevents

      - alert: OutboxTailFallback
        expr: outbox_source_state{state="fallback"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A relay cannot tail the log and is polling
          description: Start with `postrider status{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxtailfallback

      - alert: OutboxRetainedLogHigh
        expr: max by (namespace, job, outbox) (outbox_retained_log_bytes or outbox_abandoned_log_bytes) > 1073741824
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: The relay still needs over 1 GiB of WAL or binlog
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxretainedloghigh

      - alert: OutboxRetentionStalled
        expr: time() - max by (namespace, job, outbox) (outbox_retention_last_success_timestamp_seconds) > 3600
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: No retention pass has completed in the last hour
          description: Start with `postrider prune --dry-run{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxretentionstalled

  # If a scrape target has its own label `group`, Prometheus moves the consumer group to `exported_group`.
  - name: postrider-consumer
    rules:
      # Relays report the groups in consumers.groups, whatever their language.
      - alert: OutboxConsumerDelayed
        expr: |-
          max by (namespace, job, outbox, group, exported_group) (
            outbox_consumer_delay_seconds
            > ignoring (group, exported_group, topic, exported_topic) group_left outbox_consumer_max_delay_seconds
          )
          unless on (namespace, group, exported_group) ALERTS{alertname=~"InboxDown|InboxKeysBlocked", alertstate="firing"}
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A consumer group's oldest unread record is older than consumers.max_delay
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxconsumerdelayed

      - alert: OutboxConsumerDeadLetters
        expr: max by (namespace, job, outbox, group, exported_group) (outbox_consumer_dead_letters) > 0
        labels: {severity: critical}
        annotations:
          summary: A consumer group has open dead letters
          description: Start with `postrider deadletters list --group {{ or $labels.exported_group $labels.group }}{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxconsumerdeadletters

      - alert: OutboxConsumerUnchecked
        expr: |-
          max by (namespace, job, outbox, group, exported_group) (outbox_consumer_checked) == 0
          unless on (namespace, job, outbox) max by (namespace, job, outbox) (outbox_kafka_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: No relay can check a monitored consumer group
          description: Start with `postrider doctor{{ with $labels.outbox }} --outbox {{ . }}{{ end }}`
          runbook: docs/runbook.md#outboxconsumerunchecked

      # The remaining alerts use the consumers' own metrics.
      - alert: InboxDown
        # In a long rolling deploy some replica is always starting or stopping, so the same one must be down twice.
        expr: count by (namespace, job, group, exported_group) (inbox_up == 0 and inbox_up offset 30s == 0)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: A consumer has stopped or cannot work
          description: Start with `postrider doctor --inbox`
          runbook: docs/runbook.md#inboxdown

      - alert: InboxDeadLetters
        # The series begins at 1, so increase() alone would miss the first dead letter. It ends if the consumer exits.
        # The wait lets a relay count it, in which case OutboxConsumerDeadLetters reports it.
        expr: |-
          sum by (namespace, job, group, exported_group, topic) (
            increase(inbox_dead_letter_total[10m]) > 0
            or (last_over_time(inbox_dead_letter_total[10m]) > 0 unless last_over_time(inbox_dead_letter_total[5m] offset 10m))
          )
          unless on (namespace, group, exported_group) max_over_time(outbox_consumer_dead_letters[10m]) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: A consumer dead-lettered events in the last 10 minutes
          description: Start with `postrider deadletters list --group {{ or $labels.exported_group $labels.group }}`
          runbook: docs/runbook.md#inboxdeadletters

      - alert: InboxKeysBlocked
        expr: |-
          max by (namespace, job, group, exported_group, topic) (inbox_blocked_keys) > 0
          unless on (namespace, group, exported_group) ALERTS{alertname="InboxDown", alertstate="firing"}
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Later events of a consumer's keys wait for a failed or slow one
          description: Start with `postrider inbox blocked --group {{ or $labels.exported_group $labels.group }}`
          runbook: docs/runbook.md#inboxkeysblocked

      - alert: InboxPaused
        expr: max by (namespace, job, group, exported_group, topic) (inbox_paused) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: A consumer has been paused for 30 minutes
          description: Start with `postrider inbox blocked --group {{ or $labels.exported_group $labels.group }}`
          runbook: docs/runbook.md#inboxpaused

      - alert: InboxLagHigh
        # Two members report the same partition just after a rebalance.
        expr: |-
          sum by (namespace, job, group, exported_group, topic) (
            max by (namespace, job, group, exported_group, topic, partition) (inbox_consumer_lag)
          ) > 10000
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A consumer group is over 10,000 records behind
          description: Start with `postrider doctor --inbox`
          runbook: docs/runbook.md#inboxlaghigh

      - alert: InboxStalled
        # Events from retry and replay topics are counted under their original topic.
        expr: |-
          max by (namespace, job, group, exported_group, topic) (inbox_consumer_lag{topic!~".+[.](retry[.][0-9]+|replay)"}) > 10
          unless sum by (namespace, job, group, exported_group, topic) (rate(inbox_processed_total{result!="retry"}[5m])) > 0
          unless min by (namespace, job, group, exported_group, topic) (inbox_paused) > 0
          unless on (namespace, group, exported_group) ALERTS{alertname=~"InboxDown|OutboxConsumerDelayed", alertstate="firing"}
        for: 10m
        labels: {severity: critical}
        annotations:
          summary: A consumer group has a backlog and completes no events
          description: Start with `postrider doctor --inbox`
          runbook: docs/runbook.md#inboxstalled

      - alert: InboxRetryRateHigh
        expr: |-
          sum by (namespace, job, group, exported_group, topic) (rate(inbox_processed_total{result="retry"}[10m]))
          / sum by (namespace, job, group, exported_group, topic) (rate(inbox_processed_total[10m])) > 0.5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Over half of a consumer group's attempts are retried
          description: Start with `postrider inbox blocked --group {{ or $labels.exported_group $labels.group }}`
          runbook: docs/runbook.md#inboxretryratehigh

      - alert: InboxDuplicateRateHigh
        expr: |-
          sum by (namespace, job, group, exported_group, topic) (rate(inbox_processed_total{result="duplicate"}[10m]))
          / sum by (namespace, job, group, exported_group, topic) (rate(inbox_processed_total[10m])) > 0.05
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: Over 5% of a consumer group's events are duplicates
          description: Start with `postrider events audit`
          runbook: docs/runbook.md#inboxduplicateratehigh
