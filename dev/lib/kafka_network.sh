# shellcheck shell=bash
#
# kafka-network: a proxy that adds KAFKA_ROUND_TRIP to the cluster's connections. The brokers advertise its addresses,
# so it delays their replication as well as their clients.

kafka_network_install() { :; }
kafka_network_port() { port "$KAFKA_NETWORK_PORT"; }
kafka_network_env() { :; }
kafka_network_version() { echo "a round trip of $(cat "$INSTANCE_DIR/kafka-network/round-trip")"; }
kafka_network_signal() { echo TERM; }
kafka_network_answers() { listening $(($(kafka_network_port) + 2)); }

# kafka_network_address BROKER prints the address that the broker advertises.
kafka_network_address() { echo "127.0.0.1:$(($(kafka_network_port) + $1 - 1))"; }

kafka_network_prepare() {
    local dir=$INSTANCE_DIR/kafka-network
    mkdir -p "$dir/data"
    echo "${KAFKA_ROUND_TRIP:?set it to a duration, such as 1ms}" >"$dir/round-trip"
    go -C "$DEV_DIR/../relay/bench" build -o "$dir/proxy" ./proxy
}

kafka_network_exec() {
    local broker routes=()
    for broker in 1 2 3; do
        routes+=("$(kafka_network_address "$broker")=127.0.0.1:$(cluster_port "$broker")")
    done
    exec setsid ../proxy -round-trip "$KAFKA_ROUND_TRIP" "${routes[@]}"
}
