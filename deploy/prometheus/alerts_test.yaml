# promtool test rules alerts_test.yaml
# Each check lists every firing alert, so an unexpected one fails it too. Samples are a minute apart.
rule_files: [alerts.yaml]
tests:
  - name: no relay was ever scraped
    interval: 1m
    input_series: []
    promql_expr_test:
      - expr: &firing count without (alertstate, severity) (ALERTS{alertstate="firing"})
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown"}', value: 1}

  - name: a running outbox does not hide stopped ones
    interval: 1m
    input_series:
      - &relay {series: 'outbox_build_info{job="shop", instance="a"}', values: 1+0x90}
      - {series: 'outbox_build_info{job="billing", instance="a"}', values: 1 1 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="embedded"}', values: 1 1 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", namespace="eu"}', values: 1 1 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown", job="billing"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="embedded"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", namespace="eu"}', value: 1}

  - name: a rolling upgrade is silent
    interval: 1m
    input_series:
      - {series: 'outbox_build_info{job="shop", instance="a", version="1"}', values: 1 1 stale}
      - {series: 'outbox_build_info{job="shop", instance="b", version="2"}', values: _ _ 1+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}

  - name: one of two relays stops
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_build_info{job="shop", instance="b"}', values: 1 1 stale}
      - {series: 'up{job="shop", instance="b"}', values: 1 1 0+0x20}
      - {series: 'up{job="unrelated", instance="a"}', values: 0+0x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OutboxInstanceDown", job="shop", instance="b"}', value: 1}

  - name: a retired tenant is silent, also after its process is replaced
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 0+0x30 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="kept"}', values: 1+0x30 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="kept"}', values: 0+0x30 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="dropped"}', values: 1+0x5 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="dropped"}', values: 0+0x5 stale}
      - {series: 'outbox_discovery_problems{job="shop", instance="b"}', values: _x31 0+0x60}
      - {series: 'outbox_build_info{job="shop", instance="b", outbox="kept"}', values: _x31 1+0x60}
      - {series: 'outbox_failures_total{job="shop", instance="b", outbox="kept"}', values: _x31 0+0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: []}
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - {expr: *firing, eval_time: 60m, exp_samples: []}

  - name: a tenant retires while another is refused
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 1+0x60}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="kept"}', values: 1+0x60}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="kept"}', values: 0+0x60}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="dropped"}', values: 1+0x5 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="dropped"}', values: 0+0x5 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="OutboxDiscoveryProblems", job="shop"}', value: 1}

  - name: a process that stops is down for all but its retired tenants
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 0+0x41 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="slow"}', values: 1+0x41 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="slow"}', values: 0+0x41 stale}
      # During a shutdown, the process outlives the outboxes that have drained.
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="drained"}', values: 1+0x39 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="drained"}', values: 0+0x39 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="dropped"}', values: 1+0x5 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="dropped"}', values: 0+0x5 stale}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="recreated"}', values: 1+0x5 stale _x20 1+0x14 stale}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="recreated"}', values: 0+0x5 stale _x20 0+0x14 stale}
      - {series: 'up{job="shop", instance="a"}', values: 1+0x41 0+0x60}
    promql_expr_test:
      - {expr: *firing, eval_time: 41m, exp_samples: []}
      - expr: *firing
        eval_time: 43m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="slow"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="drained"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="recreated"}', value: 1}
      - expr: *firing
        eval_time: 90m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="slow"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="drained"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="recreated"}', value: 1}
          - {labels: '{alertname="OutboxInstanceDown", job="shop", instance="a"}', value: 1}

  - name: a process with a list does not hide other relays of its job
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 0+0x60}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="kept"}', values: 1+0x60}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="kept"}', values: 0+0x60}
      - {series: 'outbox_build_info{job="shop", instance="a", outbox="same-process"}', values: 1+0x5 stale}
      - {series: 'outbox_build_info{job="shop", instance="b", outbox="embedded"}', values: 1+0x5 stale}
      - {series: 'outbox_discovery_problems{job="shop", instance="c"}', values: 0+0x5 stale}
      - {series: 'outbox_build_info{job="shop", instance="c", outbox="other-list"}', values: 1+0x5 stale}
      - {series: 'outbox_failures_total{job="shop", instance="c", outbox="other-list"}', values: 0+0x5 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="same-process"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="embedded"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="other-list"}', value: 1}
      - expr: *firing
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="same-process"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="embedded"}', value: 1}
          - {labels: '{alertname="OutboxRelayDown", job="shop", outbox="other-list"}', value: 1}

  - name: a process without tenants is watched too
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 0+0x10 stale}
      - {series: 'up{job="shop", instance="a"}', values: 1+0x10 0+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutboxRelayDown"}', value: 1}
          - {labels: '{alertname="OutboxInstanceDown", job="shop", instance="a"}', value: 1}

  - name: repeated failures alert once per outbox, a single one does not
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="broken"}', values: 0+2x15 30+0x20}
      - {series: 'outbox_failures_total{job="shop", instance="b", outbox="broken"}', values: 0+2x15 30+0x20}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="once"}', values: 0 0 1+0x30}
      - {series: 'outbox_failures_total{job="shop", instance="a", outbox="healthy"}', values: 0+0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 7m
        exp_samples:
          - {labels: '{alertname="OutboxKeepsFailing", job="shop", outbox="broken"}', value: 1}
      - {expr: *firing, eval_time: 20m, exp_samples: []}
    alert_rule_test:
      - alertname: OutboxKeepsFailing
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, outbox: broken}
            exp_annotations:
              summary: An outbox fails again after every restart
              description: Start with `postrider doctor --outbox broken`
              runbook: docs/runbook.md#outboxkeepsfailing

  - name: discovery problems alert once per job and resolve
    interval: 1m
    input_series:
      - {series: 'outbox_discovery_problems{job="shop", instance="a"}', values: 2+0x9 0}
      - {series: 'outbox_discovery_problems{job="shop", instance="b"}', values: 2+0x9 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OutboxDiscoveryProblems", job="shop"}', value: 1}
      - {expr: *firing, eval_time: 11m, exp_samples: []}

  - name: advice has no --outbox without the label
    interval: 1m
    input_series:
      - {series: 'outbox_dead_count{job="shop", instance="a"}', values: 1 1}
    alert_rule_test:
      - alertname: OutboxDeadEvents
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop}
            exp_annotations:
              summary: DEAD events need an operator
              description: Start with `postrider events list --status DEAD`
              runbook: docs/runbook.md#outboxdeadevents

  - name: outages name the relay and resolve
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_database_up{job="shop", instance="a"}', values: 1+0x90}
      - {series: 'outbox_database_up{job="shop", instance="b"}', values: 0+0x9 1}
      - {series: 'outbox_stalled{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_stalled{job="shop", instance="b"}', values: 1+0x9 0}
      - {series: 'outbox_kafka_up{job="shop", instance="a"}', values: 1+0x90}
      - {series: 'outbox_kafka_up{job="shop", instance="b"}', values: 0+0x9 1}
      - {series: 'outbox_source_state{job="shop", instance="b", state="fallback"}', values: 1+0x9 0}
      - {series: 'outbox_source_state{job="shop", instance="a", state="standby"}', values: 1+0x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OutboxDatabaseDown", job="shop", instance="b"}', value: 1}
          - {labels: '{alertname="OutboxKafkaDown", job="shop", instance="b"}', value: 1}
          - {labels: '{alertname="OutboxStalled", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxTailFallback", job="shop", instance="b", state="fallback"}', value: 1}
      - {expr: *firing, eval_time: 11m, exp_samples: []}

  - name: relays do not multiply the backlog
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_pending_count{job="shop", instance="a"}', values: 10000+0x90}
      - {series: 'outbox_pending_count{job="shop", instance="b"}', values: 10000+0x90}
      - {series: 'outbox_pending_count{job="billing", instance="a"}', values: 4000+0x90}
      - {series: 'outbox_pending_count{job="billing", instance="b"}', values: 4000+0x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - expr: *firing
        eval_time: 11m
        exp_samples:
          - {labels: '{alertname="OutboxBacklogHigh", job="shop"}', value: 1}

  - name: an event ages
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_oldest_pending_age_seconds{job="shop", instance="a"}', values: 0+30x90}
      - {series: 'outbox_oldest_pending_age_seconds{job="shop", instance="b"}', values: 0+30x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OutboxEventsDelayed", job="shop"}', value: 1}
      - expr: *firing
        eval_time: 12m
        exp_samples:
          - {labels: '{alertname="OutboxEventsDelayed", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxEventsStuck", job="shop"}', value: 1}

  - name: rows that need attention alert once per outbox
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_failed_count{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_failed_count{job="shop", instance="b"}', values: 1+0x9 0}
      - {series: 'outbox_dead_count{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_dead_count{job="shop", instance="b"}', values: 1+0x9 0}
      - {series: 'outbox_unknown_status_count{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_unknown_status_count{job="shop", instance="b"}', values: 1+0x9 0}
      - {series: 'outbox_grown_topics{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_grown_topics{job="shop", instance="b"}', values: 0+0x10}
      - {series: 'outbox_unmarked_events{job="shop", instance="a"}', values: 1+0x9 0}
      - {series: 'outbox_unmarked_events{job="shop", instance="b"}', values: 1+0x9 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="OutboxDeadEvents", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxUnknownStatus", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxTopicHasGrown", job="shop"}', value: 1}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OutboxDeadEvents", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxUnknownStatus", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxTopicHasGrown", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxFailedEvents", job="shop"}', value: 1}
          - {labels: '{alertname="OutboxUnmarkedEvents", job="shop"}', value: 1}
      - {expr: *firing, eval_time: 11m, exp_samples: []}

  - name: the failure rate covers all relays of an outbox
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_publish_failure_total{job="shop", instance="a", reason="X"}', values: 0+10x90}
      - {series: 'outbox_publish_failure_total{job="billing", instance="a", reason="X"}', values: 0+10x90}
      - {series: 'outbox_publish_success_total{job="shop", instance="a"}', values: 0+0x90}
      - {series: 'outbox_publish_success_total{job="billing", instance="b"}', values: 0+1000x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OutboxFailureRateHigh", job="shop"}', value: 1}

  - name: one outbox has a slow cluster
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_produce_latency_seconds_bucket{job="shop", instance="a", le="0.5"}', values: 0+90x90}
      - {series: 'outbox_produce_latency_seconds_bucket{job="shop", instance="a", le="5"}', values: 0+100x90}
      - {series: 'outbox_produce_latency_seconds_bucket{job="shop", instance="a", le="+Inf"}', values: 0+100x90}
      - {series: 'outbox_produce_latency_seconds_bucket{job="billing", instance="a", le="0.5"}', values: 0+100x90}
      - {series: 'outbox_produce_latency_seconds_bucket{job="billing", instance="a", le="5"}', values: 0+100x90}
      - {series: 'outbox_produce_latency_seconds_bucket{job="billing", instance="a", le="+Inf"}', values: 0+100x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="OutboxKafkaSlow", job="shop"}', value: 1}

  - name: the sweep alert resolves without a restart
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_sweep_found_total{job="shop", instance="a"}', values: 0 1+0x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OutboxSweepFoundEvents", job="shop"}', value: 1}
      - {expr: *firing, eval_time: 70m, exp_samples: []}

  - name: the retained log grows
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_retained_log_bytes{job="shop", instance="a"}', values: 0+100000000x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 15m, exp_samples: []}
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="OutboxRetainedLogHigh", job="shop"}', value: 1}

  - name: the slot of a dropped tenant retains the log
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_abandoned_log_bytes{job="shop", instance="a"}', values: 0+100000000x90}
    promql_expr_test:
      - expr: *firing
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="OutboxRetainedLogHigh", job="shop"}', value: 1}

  - name: one pruning relay is enough
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_retention_last_success_timestamp_seconds{job="shop", instance="a"}', values: 0+0x90}
      - {series: 'outbox_retention_last_success_timestamp_seconds{job="billing", instance="a"}', values: 0+0x90}
      - {series: 'outbox_retention_last_success_timestamp_seconds{job="billing", instance="b"}', values: 0+60x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 70m, exp_samples: []}
      - expr: *firing
        eval_time: 80m
        exp_samples:
          - {labels: '{alertname="OutboxRetentionStalled", job="shop"}', value: 1}

  - name: the first and later dead letters alert, a missed scrape does not
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_dead_letter_total{job="shop", instance="a", group="points", topic="orders"}', values: _ _ 1+0x12 stale 1+0x13 2+0x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="InboxDeadLetters", job="shop", group="points", topic="orders"}', value: 1}
      - {expr: *firing, eval_time: 25m, exp_samples: []}
      - expr: *firing
        eval_time: 32m
        exp_samples:
          - {labels: '{alertname="InboxDeadLetters", job="shop", group="points", topic="orders"}', value: 1}

  - name: a dead letter alerts although its consumer exits at once, and an old one does not
    interval: 30s
    input_series:
      - *relay
      - {series: 'inbox_dead_letter_total{job="shop", instance="a", group="points", topic="orders"}', values: _x40 1 stale}
      - {series: 'inbox_dead_letter_total{job="shop", instance="b", group="risk", topic="orders"}', values: 1+0x40 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 22m
        exp_samples:
          - {labels: '{alertname="InboxDeadLetters", job="shop", group="points", topic="orders"}', value: 1}
      - {expr: *firing, eval_time: 31m, exp_samples: []}
      - {expr: *firing, eval_time: 36m, exp_samples: []}

  - name: a consumer has never succeeded
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_consumer_lag{job="shop", instance="a", group="points", topic="orders", partition="0"}', values: 20000+0x90}
      - {series: 'inbox_processed_total{job="shop", instance="a", group="points", topic="orders", result="retry"}', values: 0+5x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="InboxLagHigh", job="shop", group="points", topic="orders"}', value: 1}
          - {labels: '{alertname="InboxStalled", job="shop", group="points", topic="orders"}', value: 1}
          - {labels: '{alertname="InboxRetryRateHigh", job="shop", group="points", topic="orders"}', value: 1}

  - name: skipping duplicates is progress, and retry topics may wait
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_consumer_lag{job="shop", instance="a", group="points", topic="orders", partition="0"}', values: 6000+0x90}
      - {series: 'inbox_consumer_lag{job="shop", instance="b", group="points", topic="orders", partition="0"}', values: 6000+0x90}
      - {series: 'inbox_consumer_lag{job="shop", instance="a", group="points", topic="points.retry.1"}', values: 50+0x90}
      - {series: 'inbox_processed_total{job="shop", instance="a", group="points", topic="orders", result="duplicate"}', values: 0+5x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="InboxDuplicateRateHigh", job="shop", group="points", topic="orders"}', value: 1}

  - name: a few retries and duplicates are normal
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_processed_total{job="shop", instance="a", group="points", topic="orders", result="ok"}', values: 0+100x90}
      - {series: 'inbox_processed_total{job="shop", instance="a", group="points", topic="orders", result="retry"}', values: 0+10x90}
      - {series: 'inbox_processed_total{job="shop", instance="a", group="points", topic="orders", result="duplicate"}', values: 0+2x90}
    promql_expr_test:
      - {expr: *firing, eval_time: 40m, exp_samples: []}

  - name: a blocked key fires until it is released
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_blocked_keys{job="points", instance="a", group="points", topic="orders"}', values: 1+0x60 0}
      - {series: 'inbox_blocked_keys{job="points", instance="b", group="points", topic="orders"}', values: 1+0x60 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="InboxKeysBlocked", job="points", group="points", topic="orders"}', value: 1}
      - {expr: *firing, eval_time: 62m, exp_samples: []}

  - name: a pause is no stall, but is not forgotten
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_consumer_lag{job="shop", instance="a", group="points", topic="orders", partition="0"}', values: 50+0x90}
      - {series: 'inbox_paused{job="shop", instance="a", group="points", topic="orders"}', values: 1+0x40 0+0x50}
    promql_expr_test:
      - {expr: *firing, eval_time: 25m, exp_samples: []}
      - expr: *firing
        eval_time: 35m
        exp_samples:
          - {labels: '{alertname="InboxPaused", job="shop", group="points", topic="orders"}', value: 1}
      - expr: *firing
        eval_time: 55m
        exp_samples:
          - {labels: '{alertname="InboxStalled", job="shop", group="points", topic="orders"}', value: 1}

  - name: a delayed group alerts once for all relays and topics, until it catches up
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a"}', values: 300+0x30}
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="b"}', values: 300+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="points", topic="orders"}', values: 0+60x20 0}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="b", group="points", topic="orders"}', values: 0+60x20 0}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="points", topic="payments"}', values: 0+60x20 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - expr: *firing
        eval_time: 8m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", group="points"}', value: 1}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  # Prometheus renames a metric's label to exported_NAME if the target has a label of that name.
  - name: a target label named group or topic silences no relay's alert, and the advice names the consumer group
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a", group="production"}', values: 300+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="production", exported_group="points", topic="orders"}', values: 900+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="production", exported_group="risk", topic="orders"}', values: 5+0x30}
      - {series: 'outbox_consumer_checked{job="shop", instance="a", group="production", exported_group="points"}', values: 1+0x30}
      - {series: 'outbox_consumer_checked{job="shop", instance="a", group="production", exported_group="search"}', values: 0+0x30}
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="a", group="production", exported_group="risk"}', values: 1+0x30}
      - {series: 'outbox_consumer_max_delay_seconds{job="billing", instance="a", topic="money"}', values: 300+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="billing", instance="a", topic="money", group="ledger", exported_topic="invoices"}', values: 900+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", group="production", exported_group="points"}', value: 1}
          - {labels: '{alertname="OutboxConsumerUnchecked", job="shop", group="production", exported_group="search"}', value: 1}
          - {labels: '{alertname="OutboxConsumerDeadLetters", job="shop", group="production", exported_group="risk"}', value: 1}
          - {labels: '{alertname="OutboxConsumerDelayed", job="billing", group="ledger"}', value: 1}
    alert_rule_test:
      - alertname: OutboxConsumerDeadLetters
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: critical, job: shop, group: production, exported_group: risk}
            exp_annotations:
              summary: A consumer group has open dead letters
              description: Start with `postrider deadletters list --group risk`
              runbook: docs/runbook.md#outboxconsumerdeadletters

  - name: under a target label named group, one consumer group does not hide another's fault
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_up{job="shop", instance="a", group="production", exported_group="points"}', values: 0+0x30}
      - {series: 'inbox_blocked_keys{job="shop", instance="a", group="production", exported_group="points", topic="orders"}', values: 1+0x30}
      - {series: 'inbox_blocked_keys{job="shop", instance="a", group="production", exported_group="risk", topic="orders"}', values: 1+0x30}
      - {series: 'inbox_processed_total{job="shop", instance="a", group="production", exported_group="risk", topic="orders", result="ok"}', values: 0+5x30}
      - {series: 'inbox_consumer_lag{job="shop", instance="a", group="production", exported_group="search", topic="orders"}', values: 50+0x30}
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="a", group="production", exported_group="risk"}', values: 1+0x30}
      - {series: 'inbox_dead_letter_total{job="shop", instance="a", group="production", exported_group="risk", topic="orders"}', values: _x12 1+0x18}
      - {series: 'inbox_dead_letter_total{job="shop", instance="a", group="production", exported_group="stock", topic="orders"}', values: _x12 1+0x18}
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="InboxDown", job="shop", group="production", exported_group="points"}', value: 1}
          - {labels: '{alertname="InboxKeysBlocked", job="shop", group="production", exported_group="risk", topic="orders"}', value: 1}
          - {labels: '{alertname="InboxStalled", job="shop", group="production", exported_group="search", topic="orders"}', value: 1}
          - {labels: '{alertname="OutboxConsumerDeadLetters", job="shop", group="production", exported_group="risk"}', value: 1}
          - {labels: '{alertname="InboxDeadLetters", job="shop", group="production", exported_group="stock", topic="orders"}', value: 1}

  - name: each outbox has its own limit, and a burst may pass it briefly
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a", outbox="strict"}', values: 60+0x30}
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a", outbox="batch"}', values: 3600+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", outbox="strict", group="points", topic="orders"}', values: 600+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", outbox="batch", group="points", topic="orders"}', values: 600+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", outbox="strict", group="busy", topic="orders"}', values: 0 50 90 70 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", outbox="strict", group="points"}', value: 1}

  - name: a Go consumer's own alert replaces the delay, only for its group and namespace
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a"}', values: 300+0x30}
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a", namespace="eu"}', values: 300+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="points", topic="orders"}', values: 0+60x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="risk", topic="orders"}', values: 0+60x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="search", topic="orders"}', values: 0+60x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", namespace="eu", group="points", topic="orders"}', values: 0+60x30}
      - {series: 'inbox_up{job="points", instance="a", group="points"}', values: 0+0x30}
      - {series: 'inbox_consumer_lag{job="points", instance="a", group="points", topic="orders"}', values: 50+0x30}
      - {series: 'inbox_blocked_keys{job="points", instance="a", group="points", topic="orders"}', values: 1+0x30}
      - {series: 'inbox_blocked_keys{job="risk", instance="a", group="risk", topic="orders"}', values: 1+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="InboxDown", job="points", group="points"}', value: 1}
          - {labels: '{alertname="InboxKeysBlocked", job="risk", group="risk", topic="orders"}', value: 1}
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", group="search"}', value: 1}
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", namespace="eu", group="points"}', value: 1}

  - name: briefly blocked keys do not hide a delay, and a stall does not repeat it
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_max_delay_seconds{job="shop", instance="a"}', values: 300+0x30}
      - {series: 'outbox_consumer_delay_seconds{job="shop", instance="a", group="points", topic="orders"}', values: 600+0x30}
      - {series: 'inbox_blocked_keys{job="points", instance="a", group="points", topic="orders"}', values: 1 0 1 0 1 0+0x25}
      - {series: 'inbox_consumer_lag{job="points", instance="a", group="points", topic="orders"}', values: 50+0x30}
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", group="points"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDelayed", job="shop", group="points"}', value: 1}

  - name: open dead letters alert once until they are repaired
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="a", group="points"}', values: 0 0 1+0x40 0}
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="b", group="points"}', values: 0 0 1+0x40 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDeadLetters", job="shop", group="points"}', value: 1}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDeadLetters", job="shop", group="points"}', value: 1}
      - {expr: *firing, eval_time: 43m, exp_samples: []}

  - name: a Go consumer's dead letter alerts by itself only if no relay has counted it
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="a", group="points"}', values: 0 0 0 1 1 0+0x20}
      - {series: 'outbox_consumer_dead_letters{job="shop", instance="a", group="risk"}', values: 0+0x20}
      - {series: 'inbox_dead_letter_total{job="points", instance="a", group="points", topic="orders"}', values: _ _ 1+0x20}
      - {series: 'inbox_dead_letter_total{job="risk", instance="a", group="risk", topic="orders"}', values: _ _ 1+0x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerDeadLetters", job="shop", group="points"}', value: 1}
          - {labels: '{alertname="InboxDeadLetters", job="risk", group="risk", topic="orders"}', value: 1}
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="InboxDeadLetters", job="risk", group="risk", topic="orders"}', value: 1}

  - name: a group is unchecked if no relay can check it
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_kafka_up{job="shop", instance="a"}', values: 1+0x30}
      - {series: 'outbox_consumer_checked{job="shop", instance="a", group="typo"}', values: 0+0x20 1}
      - {series: 'outbox_consumer_checked{job="shop", instance="b", group="typo"}', values: 0+0x20 1}
      - {series: 'outbox_consumer_checked{job="shop", instance="a", group="points"}', values: 0+0x30}
      - {series: 'outbox_consumer_checked{job="shop", instance="b", group="points"}', values: 1+0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OutboxConsumerUnchecked", job="shop", group="typo"}', value: 1}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  - name: a Kafka outage does not also report unchecked groups
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_kafka_up{job="shop", instance="a"}', values: 0+0x20 1+0x9}
      - {series: 'outbox_consumer_checked{job="shop", instance="a", group="points"}', values: 0+0x22 1+0x7}
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutboxKafkaDown", job="shop", instance="a"}', value: 1}
      - {expr: *firing, eval_time: 22m, exp_samples: []}

  - name: keys behind events that are dated ahead alert once
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_blocked_keys{job="shop", instance="a"}', values: 3+0x20 0}
      - {series: 'outbox_blocked_keys{job="shop", instance="b"}', values: 2+0x20 0}
      - {series: 'outbox_failed_count{job="shop", instance="a"}', values: 0+0x30}
      - {series: 'outbox_dead_count{job="shop", instance="a"}', values: 0+0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="OutboxKeysBlocked", job="shop"}', value: 1}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  - name: blocked keys are silent beside failed, dead or uncounted events
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_blocked_keys{job="shop", instance="a"}', values: 1+0x40}
      - {series: 'outbox_failed_count{job="shop", instance="a"}', values: 1+0x10 0+0x10 stale}
      - {series: 'outbox_dead_count{job="shop", instance="a"}', values: 0+0x10 1+0x10 stale}
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="OutboxFailedEvents", job="shop"}', value: 1}
      - expr: *firing
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="OutboxDeadEvents", job="shop"}', value: 1}
      - {expr: *firing, eval_time: 40m, exp_samples: []}

  - name: reminders are silent
    interval: 1m
    input_series:
      - *relay
      - {series: 'outbox_scheduled_count{job="shop", instance="a"}', values: 9000+0x30}
      - {series: 'outbox_blocked_keys{job="shop", instance="a"}', values: 0+0x9 1 0+0x20}
      - {series: 'outbox_failed_count{job="shop", instance="a"}', values: 0+0x30}
      - {series: 'outbox_dead_count{job="shop", instance="a"}', values: 0+0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - {expr: *firing, eval_time: 30m, exp_samples: []}

  - name: stopped consumers alert once, even beside one that works
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_up{job="points", instance="a", group="points"}', values: 1 0+0x19 1}
      - {series: 'inbox_up{job="points", instance="b", group="points"}', values: 1 0+0x19 1}
      - {series: 'inbox_up{job="points", instance="c", group="points"}', values: 1+0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="InboxDown", job="points", group="points"}', value: 1}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  - name: a rolling deploy is silent, although some replica is always starting or stopping
    interval: 1m
    input_series:
      - *relay
      - {series: 'inbox_up{job="points", instance="old-1", group="points"}', values: 1 0 stale}
      - {series: 'inbox_up{job="points", instance="old-2", group="points"}', values: 1 1 1 0 stale}
      - {series: 'inbox_up{job="points", instance="old-3", group="points"}', values: 1 1 1 1 1 0 stale}
      - {series: 'inbox_up{job="points", instance="new-1", group="points"}', values: 0 1+0x9}
      - {series: 'inbox_up{job="points", instance="new-2", group="points"}', values: _ _ 0 1+0x9}
      - {series: 'inbox_up{job="points", instance="new-3", group="points"}', values: _ _ _ _ 0 1+0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: []}
