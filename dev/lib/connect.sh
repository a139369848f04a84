# shellcheck shell=bash
#
# connect: Kafka Connect with Debezium's PostgreSQL and MySQL connectors, for the benchmarks and the full
# test tier. It takes half a minute and 2 GB, so it is there by choice only. One worker keeps its offsets in
# a file; connectors are made over HTTP and gone when it stops. With CONNECT_EXACTLY_ONCE=1 it sends in
# transactions, which Connect does in a distributed worker only: that one keeps everything in topics.

connect_install() {
    apt_install maven python3 "openjdk-$JAVA_VERSION-jre-headless"
    connect_jars_install
}

connect_port() { port "$CONNECT_PORT"; }
connect_env() { echo "POSTRIDER_TEST_CONNECT=http://127.0.0.1:$(connect_port)"; }
connect_version() { echo "Kafka Connect $KAFKA_VERSION, Debezium $DEBEZIUM_VERSION"; }
connect_signal() { echo TERM; }

connect_prepare() {
    local dir=$INSTANCE_DIR/connect
    mkdir -p "$dir/data"
    rm -f "$dir/data/offsets" # they are of connectors that are gone
    connect_properties >"$dir/worker.properties"
    kafka_logging >"$dir/log4j2.properties"
}

# Memory and collector are those that Kafka's own start script gives a worker.
connect_exec() {
    local worker=Standalone
    if [[ -n ${CONNECT_EXACTLY_ONCE:-} ]]; then worker=Distributed; fi
    exec setsid "$(kafka_java_command)" -Xms256m -Xmx2g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
        -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent \
        -Dlog4j2.configurationFile="../log4j2.properties" -cp "$CONNECT_DIR/lib/*" \
        "org.apache.kafka.connect.cli.Connect$worker" ../worker.properties
}

# The port is open before the worker serves.
connect_answers() { http_answers "$(connect_port)" /connectors; }

connect_properties() {
    cat <<PROPERTIES
bootstrap.servers=127.0.0.1:$(kafka_port)
listeners=http://127.0.0.1:$(connect_port)
plugin.path=$CONNECT_DIR/plugins
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
PROPERTIES
    if [[ -n ${CONNECT_EXACTLY_ONCE:-} ]]; then
        connect_distributed
    else
        echo offset.storage.file.filename=../data/offsets
    fi
}

# The topics are new ones at each start, for what an earlier worker left in its own is of connectors that are gone.
connect_distributed() {
    local id what
    id=connect-$(date +%s)
    echo "group.id=$id"
    echo "exactly.once.source.support=enabled"
    for what in config offset status; do
        echo "$what.storage.topic=$id-$what"
        echo "$what.storage.replication.factor=1"
    done
}
