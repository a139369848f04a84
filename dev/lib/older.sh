# shellcheck shell=bash disable=SC2034  # what is set here is read by the servers' files
#
# Older releases. A name such as mysql-8.0 stands for the server mysql in an instance of its own, with
# POSTRIDER_DEV_MYSQL=8.0. `env` exports that variable too, so that tests which start servers of their
# own get the same release.

OLDER_SERVERS=(kafka-3.9 mysql-8.0 mysql-8.4 postgres-13)

is_older() { [[ " ${OLDER_SERVERS[*]} kafka-3.9-cluster " == *" $1 "* ]]; }

# older_instance NAME prints the instance that an older server runs in.
older_instance() {
    local name=$POSTRIDER_DEV_INSTANCE-${1//./}
    echo "${name#default-}"
}

# on_older COMMAND NAME runs a command of dev/servers on an older server.
on_older() {
    local kind release cluster
    IFS=- read -r kind release cluster <<<"$2"
    env -u POSTRIDER_DEV_PORT_OFFSET "POSTRIDER_DEV_INSTANCE=$(older_instance "$2")" \
        "POSTRIDER_DEV_${kind^^}=$release" "$DEV_DIR/servers" "$1" "$kind${cluster:+-cluster}"
    [[ $1 != env ]] || echo "export POSTRIDER_DEV_${kind^^}='$release'"
}

# used_older prints the older servers that have data.
used_older() {
    local name
    for name in "${OLDER_SERVERS[@]}" kafka-3.9-cluster; do
        if compgen -G "$INSTANCES_DIR/$(older_instance "$name")/*/data" >/dev/null; then echo "$name"; fi
    done
}

# older_version KIND prints the full version that POSTRIDER_DEV_KIND selects, if any. The default
# instance ignores the variable, because an older release cannot open its data.
older_version() {
    local release=POSTRIDER_DEV_$1 version
    [[ -n ${!release:-} && $POSTRIDER_DEV_INSTANCE != default ]] || return 0
    is_older "${1,,}-${!release}" || die "$release=${!release}: the older releases are ${OLDER_SERVERS[*]}"
    version=$1_${!release//./_}_VERSION
    echo "${!version}"
}

OLDER_KAFKA=$(older_version KAFKA)
OLDER_MYSQL=$(older_version MYSQL)
OLDER_POSTGRES=$(older_version POSTGRES)
KAFKA_VERSION=${OLDER_KAFKA:-$KAFKA_VERSION}
