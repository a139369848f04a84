# shellcheck shell=bash
#
# patroni: two Patroni nodes in synchronous mode, behind an HAProxy that routes to the primary. They agree through
# Patroni's own Raft, so both must run. Slots are handled as Patroni does by default.

PATRONI_DIR=$CACHE_DIR/patroni-$PATRONI_VERSION
PATRONI_BIN=/usr/lib/postgresql/$POSTGRES_VERSION/bin
[[ -z ${POSTRIDER_DEV_PATRONI_POSTGRES:-} ]] || PATRONI_BIN=$CACHE_DIR/postgres-$POSTRIDER_DEV_PATRONI_POSTGRES/bin

for side in a b; do
    for part in install port env version signal prepare exec answers; do
        eval "patroni_${side}_$part() { patroni_$part $side; }"
    done
done

patroni_install() {
    apt_install "postgresql-$POSTGRES_VERSION" python3-venv
    [[ -z ${POSTRIDER_DEV_PATRONI_POSTGRES:-} ]] || conda_install "${PATRONI_BIN%/bin}" "postgresql=$POSTRIDER_DEV_PATRONI_POSTGRES"
    [[ -f $PATRONI_DIR/complete ]] || with_lock "$PATRONI_DIR.lock" patroni_fetch
}

# The environment is Debian's Python, which the postgres user can run wherever root's own is installed.
patroni_fetch() {
    [[ ! -f $PATRONI_DIR/complete ]] || return 0
    say "fetching ${PATRONI_DIR##*/}"
    if ! { /usr/bin/python3 -m venv --clear "$PATRONI_DIR" &&
        twice "$PATRONI_DIR/bin/pip" install "patroni[raft,psycopg2-binary]==$PATRONI_VERSION"; } >"$PATRONI_DIR.log" 2>&1; then
        tail -n 20 "$PATRONI_DIR.log" >&2
        die "cannot install Patroni: see $PATRONI_DIR.log"
    fi
    touch "$PATRONI_DIR/complete"
}

patroni_port() {
    local base=PATRONI_${1^^}_PORT
    port "${!base}"
}
patroni_api_port() { echo $(($(patroni_port "$1") + 1)); }
patroni_raft_port() { echo $(($(patroni_port "$1") + 2)); }
patroni_env() { echo "POSTRIDER_TEST_PATRONI_${1^^}=http://127.0.0.1:$(patroni_api_port "$1")"; }
patroni_version() { echo "Patroni $PATRONI_VERSION"; }
patroni_signal() { echo TERM; }
patroni_answers() { http_answers "$(patroni_api_port "$1")" /health; }

patroni_prepare() {
    local dir=$INSTANCE_DIR/patroni-$1 other=a slot_sync=
    [[ $1 == b ]] || other=b
    install -d -o postgres -g postgres -m 700 "$dir/data" "$dir/data.patroni"
    if (($("$PATRONI_BIN/postgres" --version | grep -oE '[0-9]+' | head -n 1) >= 17)); then
        slot_sync=", sync_replication_slots: 'on', hot_standby_feedback: 'on', synchronized_standby_slots: $other"
    fi
    cat >"$dir/patroni.yaml" <<YAML
scope: postrider
name: $1
restapi: {listen: '127.0.0.1:$(patroni_api_port "$1")', connect_address: '127.0.0.1:$(patroni_api_port "$1")'}
raft:
  data_dir: $dir/data.patroni
  self_addr: 127.0.0.1:$(patroni_raft_port "$1")
  partner_addrs: ['127.0.0.1:$(patroni_raft_port $other)']
watchdog: {mode: 'off'}
bootstrap:
  dcs: {loop_wait: 1, synchronous_mode: true, postgresql: {parameters: {wal_level: logical}}}
  initdb: [no-sync, encoding: UTF8, locale: C.UTF-8]
postgresql:
  listen: 127.0.0.1:$(patroni_port "$1")
  connect_address: 127.0.0.1:$(patroni_port "$1")
  data_dir: $dir/data
  bin_dir: $PATRONI_BIN
  pgpass: $dir/data.patroni/pgpass
  authentication: {superuser: {username: postgres}, replication: {username: postgres}}
  basebackup: [no-sync, checkpoint: fast]
  parameters: {unix_socket_directories: ''$slot_sync}
  pg_hba: [host all all 127.0.0.1/32 trust, host replication all 127.0.0.1/32 trust]
YAML
}

# Patroni may replace the data directory, so it works beside it.
patroni_exec() {
    local dir=$INSTANCE_DIR/patroni-$1
    cd "$dir/data.patroni" || exit
    exec setsid "${AS_POSTGRES[@]}" "$PATRONI_DIR/bin/patroni" "$dir/patroni.yaml"
}

haproxy_install() { apt_install haproxy; }
haproxy_port() { port "$HAPROXY_PORT"; }
haproxy_env() { echo "POSTRIDER_TEST_PATRONI=$(postgres_url "$(haproxy_port)")"; }
haproxy_version() { haproxy -v | head -n 1; }
haproxy_signal() { echo TERM; }
haproxy_exec() { exec setsid "${AS_POSTGRES[@]}" /usr/sbin/haproxy -db -f haproxy.cfg; }

# It answers once a node is the primary and has its synchronous standby.
haproxy_answers() {
    [[ $(PGCONNECT_TIMEOUT=2 psql -XAtw "$(postgres_url "$(haproxy_port)")" \
        -c "SELECT count(*) FROM pg_stat_replication WHERE sync_state = 'sync'") == 1 ]]
}

haproxy_prepare() {
    mkdir -p "$INSTANCE_DIR/haproxy/data"
    cat >"$INSTANCE_DIR/haproxy/data/haproxy.cfg" <<CONF
global
    maxconn 200
listen primary
    bind 127.0.0.1:$(haproxy_port)
    mode tcp
    timeout connect 4s
    timeout client 30m
    timeout server 30m
    timeout check 5s
    option httpchk GET /primary
    default-server inter 1s fall 3 rise 2 on-marked-down shutdown-sessions
    server a 127.0.0.1:$(patroni_port a) check port $(patroni_api_port a)
    server b 127.0.0.1:$(patroni_port b) check port $(patroni_api_port b)
CONF
}
