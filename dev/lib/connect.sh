# shellcheck shell=bash
#
# connect: Kafka Connect with Debezium's PostgreSQL and MySQL connectors, for the benchmarks and the full
# test tier. It takes half a minute and 2 GB, so it is there by choice only. One worker keeps its offsets in
# a file; connectors are made over HTTP and gone when it stops.

connect_install() {
    apt_install maven python3 "openjdk-$JAVA_VERSION-jre-headless"
    connect_jars_install
}

connect_port() { port "$CONNECT_PORT"; }
connect_env() { echo "POSTRIDER_TEST_CONNECT=http://127.0.0.1:$(connect_port)"; }
connect_version() { echo "Kafka Connect $KAFKA_VERSION, Debezium $DEBEZIUM_VERSION"; }
connect_signal() { echo TERM; }

connect_prepare() {
    { worker_properties "$(kafka_port)" "$(connect_port)" && standalone_properties; } | worker_prepare connect
}

connect_exec() { worker_exec Standalone; }

# worker_prepare NAME takes a worker's properties from its input.
worker_prepare() {
    local dir=$INSTANCE_DIR/$1
    mkdir -p "$dir/data"
    rm -f "$dir/data/offsets" # they are of connectors that are gone
    cat >"$dir/worker.properties"
    kafka_logging >"$dir/log4j2.properties"
}

# Memory and collector are those that Kafka's own start script gives a worker.
worker_exec() {
    exec setsid "$(kafka_java_command)" -Xms256m -Xmx2g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 \
        -XX:InitiatingHeapOccupancyPercent=35 -XX:+ExplicitGCInvokesConcurrent \
        -Dlog4j2.configurationFile="../log4j2.properties" -cp "$CONNECT_DIR/lib/*" \
        "org.apache.kafka.connect.cli.Connect$1" ../worker.properties
}

# The port is open before the worker serves.
connect_answers() { http_answers "$(connect_port)" /connectors; }

# worker_properties BROKER_PORT OWN_PORT
worker_properties() {
    cat <<PROPERTIES
bootstrap.servers=127.0.0.1:$1
listeners=http://127.0.0.1:$2
plugin.path=$CONNECT_DIR/plugins
plugin.discovery=service_load
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
PROPERTIES
}

standalone_properties() { echo offset.storage.file.filename=../data/offsets; }
