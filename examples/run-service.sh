# shellcheck shell=bash
#
# What sqlalchemy/run and spring/run share: find the servers, then run the relay beside the service. Without a Kafka,
# postrider dev is both the relay and the broker, and gets the script's arguments, such as --yes.
# The caller sets HERE, EXAMPLE_NAME and PORT, and defines create_dev_database.

CHECKOUT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
DEV_FLAGS=(--dir "$HERE/.postrider/$EXAMPLE_NAME" --kafka-listen 0 -o json "$@")
SERVICE='' RELAY='' CONSOLE='' DEV_OUTPUT='' PASSWORD_FILE=''

# die CAUSE REMEDY…
die() {
    printf '%s\n' "$@" >&2
    exit 1
}

# dev_address SERVER prints the address of a server of dev/servers, or nothing if it is not up.
dev_address() {
    { "$CHECKOUT/dev/servers" env 2>/dev/null || true; } | sed -n "s/^export POSTRIDER_TEST_$1='\(.*\)'$/\1/p"
}

# default_database POSTGRES|MYSQL creates a database on a server of dev/servers, unless DATABASE_URL is set.
default_database() {
    [[ -z ${DATABASE_URL:-} ]] || return 0
    local server database=${EXAMPLE_NAME//[^a-z0-9]/_}
    server=$(tr '[:upper:]' '[:lower:]' <<<"$1")
    [[ $(dev_address "$1") =~ ^([a-z]+://([^@]+)@([^:]+):([0-9]+))/[^?]*(.*)$ ]] ||
        die "DATABASE_URL is not set, and the development $server server is not up" \
            "set it to an existing database, such as DATABASE_URL=$server://app:password@localhost/shop" \
            "or, as root on Debian, run: $CHECKOUT/dev/servers up $server"
    DATABASE_URL=${BASH_REMATCH[1]}/$database${BASH_REMATCH[5]}
    create_dev_database "${BASH_REMATCH[@]:2:3}" "$database"
}

# configure exports the settings of the service. The caller may then rewrite DATABASE_URL for its driver.
configure() {
    [[ $PORT =~ ^[1-9][0-9]{0,4}$ ]] && ((PORT < 65536)) || die "PORT is not a port number: $PORT"
    ! listening || die "port $PORT is in use" 'set PORT to a free port'
    export PORT DATABASE_URL=${DATABASE_URL:-} KAFKA_BOOTSTRAP_SERVERS=${KAFKA_BOOTSTRAP_SERVERS:-}
    export ORDERS_TOPIC=$EXAMPLE_NAME-orders CONSUMER_GROUP=$EXAMPLE_NAME-totals
    RELAY_DATABASE=$DATABASE_URL
}

listening() { (: <>"/dev/tcp/127.0.0.1/$PORT") 2>/dev/null; }

find_postrider() {
    POSTRIDER=${POSTRIDER:-$(command -v postrider || true)}
    [[ -z $POSTRIDER ]] || return 0
    command -v go >/dev/null || die 'neither postrider nor go is on PATH' \
        'set POSTRIDER to the binary, or install Go to build it'
    echo 'building postrider' >&2
    POSTRIDER=$CHECKOUT/bin/postrider
    go -C "$CHECKOUT" build -o "$POSTRIDER" ./relay/cmd/postrider
}

# serve COMMAND… runs the service and the relay until a signal arrives or one of them exits.
serve() {
    find_postrider
    trap stop_children EXIT
    trap 'exit 0' INT TERM HUP
    if [[ -z $KAFKA_BOOTSTRAP_SERVERS ]]; then serve_on_dev "$@"; else serve_on_kafka "$@"; fi
    print_commands
    while :; do watch_children; done
}

serve_on_kafka() {
    export POSTRIDER_DATABASE_URL=$RELAY_DATABASE POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=$KAFKA_BOOTSTRAP_SERVERS
    export POSTRIDER_OUTBOX_NAME=$EXAMPLE_NAME POSTRIDER_TOPIC=$ORDERS_TOPIC
    export POSTRIDER_HTTP_LISTEN=${POSTRIDER_HTTP_LISTEN:-127.0.0.1:0} # any free port; the relay logs it
    "$POSTRIDER" schema apply
    # The service comes first, because it creates the topic.
    start_service "$@"
    start_child RELAY "$POSTRIDER" run >&2
    DATABASE_VARIABLE=POSTRIDER_DATABASE_URL
    COMMAND_FLAGS="--bootstrap-servers $KAFKA_BOOTSTRAP_SERVERS --set outbox.name=$EXAMPLE_NAME --set topic=$ORDERS_TOPIC"
}

serve_on_dev() {
    local ready
    [[ -z $RELAY_DATABASE ]] || give_database_to_dev
    [[ -z ${POSTRIDER_HTTP_LISTEN:-} ]] || DEV_FLAGS+=(--listen "$POSTRIDER_HTTP_LISTEN")
    unset POSTRIDER_HTTP_LISTEN
    DEV_OUTPUT=$(mktemp)
    start_child RELAY "$POSTRIDER" dev --set "topic=$ORDERS_TOPIC" "${DEV_FLAGS[@]}" >"$DEV_OUTPUT"
    until read -r ready <"$DEV_OUTPUT"; do watch_children; done
    KAFKA_BOOTSTRAP_SERVERS=$(json_field bootstrap_servers "$ready")
    CONSOLE=$(json_field console_url "$ready")
    if [[ -z $RELAY_DATABASE ]]; then
        RELAY_DATABASE=$(json_field database_url "$ready")
        DATABASE_URL=$RELAY_DATABASE
    fi
    start_service "$@"
    DATABASE_VARIABLE=INBOX_URL
    printf -v COMMAND_FLAGS -- '-c %q' "$(json_field config "$ready")"
}

# dev takes its database only from the command line, which ps shows to every user. So the password goes into a private file.
give_database_to_dev() {
    local url=$RELAY_DATABASE password=''
    if [[ $url =~ ^([^/]*//[^:/?]*):([^/?]*)(@.*)$ ]]; then
        password=${BASH_REMATCH[2]} url=${BASH_REMATCH[1]}${BASH_REMATCH[3]}
    fi
    if [[ $url =~ ^(.*[?\&])password=([^\&]*)\&?(.*)$ ]]; then
        password=${BASH_REMATCH[2]} url=${BASH_REMATCH[1]}${BASH_REMATCH[3]}
        [[ $url != jdbc:* ]] || password=${password//+/ }
    fi
    DEV_FLAGS+=(--database-url "${url%[?&]}")
    [[ -n $password ]] || return 0
    PASSWORD_FILE=$(mktemp)
    password=${password//\\/%5C}
    printf '%b' "${password//%/\\x}" >"$PASSWORD_FILE" # This undoes the percent-encoding.
    unset POSTRIDER_DATABASE_PASSWORD
    export POSTRIDER_DATABASE_PASSWORD_FILE=$PASSWORD_FILE
}

# json_field NAME JSON prints a string of a flat object.
json_field() { sed -n "s/.*\"$1\": *\"\([^\"]*\)\".*/\1/p" <<<"$2"; }

start_service() {
    start_child SERVICE "$@" >&2
    until listening; do watch_children; done
}

# start_child VARIABLE COMMAND… saves the process id. In a process group of its own, a child gets one signal from
# this script and no second one from Ctrl-C.
start_child() {
    set -m
    "${@:2}" </dev/null &
    printf -v "$1" %s $!
    set +m
}

# Polls, because the bash of macOS has no wait -n.
watch_children() {
    local pid
    sleep 0.3
    for pid in $SERVICE $RELAY; do
        kill -0 "$pid" 2>/dev/null || die 'the service or the relay exited; see its log above'
    done
}

# The service stops first, because it needs the broker to commit its offsets and leave its group.
stop_children() {
    local pid
    trap '' INT TERM HUP
    for pid in $SERVICE $RELAY; do
        kill "$pid" 2>/dev/null || true
        wait "$pid" || true
    done
    rm -f "$DEV_OUTPUT" "$PASSWORD_FILE"
}

print_commands() {
    local order=ORD-$RANDOM$RANDOM database command
    printf -v database "'%s'" "$RELAY_DATABASE"
    # shellcheck disable=SC2016  # for the reader's shell to expand, so that the password is not printed
    [[ ! $RELAY_DATABASE =~ ://[^/]*:[^/]*@|password|\' ]] || database='"$DATABASE_URL"'
    printf -v command %q "$POSTRIDER"
    [[ -z $PASSWORD_FILE ]] || printf -v command 'POSTRIDER_DATABASE_PASSWORD_FILE=%q %s' "$PASSWORD_FILE" "$command"
    cat <<TEXT

Ready. In another terminal, place an order:
  curl -sS http://127.0.0.1:$PORT/orders -H 'Content-Type: application/json' -d '{"order_no":"$order","customer":"ada","amount":"19.99"}'
See what the consumer applied:
  curl -sS http://127.0.0.1:$PORT/customers/ada
Follow the event from its outbox row to its inbox row:
  $DATABASE_VARIABLE=$database $command trace --key $order --inbox $CONSUMER_GROUP=env:$DATABASE_VARIABLE $COMMAND_FLAGS
List the events that the consumer has given up on:
  $command deadletters list --group $CONSUMER_GROUP $COMMAND_FLAGS
${CONSOLE:+"Kafka is the throwaway broker of postrider dev, at $KAFKA_BOOTSTRAP_SERVERS. Open the console:
  $CONSOLE
"}Press Ctrl-C to stop.

TEXT
}
