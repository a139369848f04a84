# shellcheck shell=bash
#
# connect-at-least-once, connect-exactly-once: Kafka Connect on the three brokers, for the benchmarks. The guarantee is
# a setting of the worker, so a run that compares both needs two workers.

for worker in connect_at_least_once connect_exactly_once; do
    for part in install version signal; do
        eval "${worker}_$part() { connect_$part; }"
    done
    eval "${worker}_port() { port \$${worker^^}_PORT; }"
    eval "${worker}_env() { echo POSTRIDER_TEST_${worker^^}=http://127.0.0.1:\$(${worker}_port); }"
    eval "${worker}_answers() { http_answers \$(${worker}_port) /connectors; }"
done
unset worker part

connect_at_least_once_exec() { worker_exec Standalone; }

connect_at_least_once_prepare() {
    await_cluster
    { worker_properties "$(cluster_port 1)" "$(connect_at_least_once_port)" && standalone_properties; } |
        worker_prepare connect-at-least-once
}

# Only a distributed worker sends in transactions.
connect_exactly_once_exec() { worker_exec Distributed; }

connect_exactly_once_prepare() {
    await_cluster
    { worker_properties "$(cluster_port 1)" "$(connect_exactly_once_port)" && exactly_once_properties; } |
        worker_prepare connect-exactly-once
}

# The worker's topics have one partition each, because every partition makes replication dearer for all contenders.
exactly_once_properties() {
    cat <<'PROPERTIES'
group.id=connect
exactly.once.source.support=enabled
config.storage.topic=connect-config
offset.storage.topic=connect-offset
offset.storage.partitions=1
status.storage.topic=connect-status
status.storage.partitions=1
PROPERTIES
}

# A worker exits if it finds too few brokers for the replicas of its topics.
await_cluster() {
    local deadline=$((SECONDS + START_TIMEOUT))
    until cluster_answers 1 && cluster_answers 2 && cluster_answers 3; do
        ((SECONDS < deadline)) || die 'kafka-cluster is not up: use dev/servers up connect-cluster'
        sleep 0.5
    done
}
