# shellcheck shell=bash disable=SC2034  # what is set here is read by dev/test
#
# Which servers a test run gets, and from where: Debian's packages, Docker Compose, or none. The tests
# find them by the variables below; one that is set already is left as it is.

TEST_VARIABLES=(
    POSTRIDER_TEST_POSTGRES POSTRIDER_TEST_POSTGRES_NEWEST POSTRIDER_TEST_PGBOUNCER
    POSTRIDER_TEST_MYSQL POSTRIDER_TEST_MARIADB POSTRIDER_TEST_KAFKA
)

# The names of those servers for dev/servers and Compose. An empty list stands for all.
TEST_SERVERS=()

# What provide_servers found out, for the last lines of the run.
SERVERS_FAILED=
HOW_TO_STOP=

# The variables of the servers that a tier leaves out, and a pattern for them if they are hidden from the tests.
OTHER_VARIABLES=()
HIDDEN_SERVERS=

# use_only_servers NAME… limits the servers that are started and required.
use_only_servers() {
    local name all=("${TEST_VARIABLES[@]}")
    TEST_SERVERS=("$@") TEST_VARIABLES=()
    for name in "${all[@]}"; do
        if [[ " ${*^^} " == *" ${name#POSTRIDER_TEST_} "* ]]; then TEST_VARIABLES+=("$name"); else OTHER_VARIABLES+=("$name"); fi
    done
}

hide_other_servers() {
    unset "${OTHER_VARIABLES[@]}"
    HIDDEN_SERVERS=$(IFS='|' && echo "${OTHER_VARIABLES[*]}")
}

# provide_servers starts what this machine can run and exports the addresses. With CI=true, all must be up.
provide_servers() {
    local lines
    if [[ -z $(missing_servers) ]]; then
        say 'servers: as the environment names them'
    elif ((EUID == 0)) && debian; then
        say 'servers: dev/servers up'
        "$DEV_DIR/servers" up "${TEST_SERVERS[@]}" || SERVERS_FAILED=1
        lines=$("$DEV_DIR/servers" env "${TEST_SERVERS[@]}")
        adopt_environment "$lines"
        HOW_TO_STOP='dev/servers down'
    elif docker_works; then
        say 'servers: docker compose'
        compose up -d --wait "${TEST_SERVERS[@]}" || SERVERS_FAILED=1
        adopt_environment "$(compose_environment | grep -F "$(printf '%s=\n' "${TEST_VARIABLES[@]}")")"
        HOW_TO_STOP='docker compose --env-file dev/versions.sh -f dev/compose.yaml down'
    else
        say 'servers: none to start; that takes root on Debian, or Docker Compose and its engine'
    fi
    ! needs_full_setup || provide_connect
    [[ ${CI:-} != true || -z $(missing_servers)$SERVERS_FAILED ]] ||
        die "CI=true asks for every server; not up: $(missing_servers | xargs)"
}

# provide_connect starts Kafka Connect and a schema registry if the tests use the Kafka of dev/servers, to which it writes.
provide_connect() {
    [[ -z ${POSTRIDER_TEST_CONNECT:-} ]] || return 0
    if ((EUID == 0)) && debian && [[ $("$DEV_DIR/servers" env) == *"_KAFKA='${POSTRIDER_TEST_KAFKA:-}'"* ]]; then
        "$DEV_DIR/servers" up connect registry || SERVERS_FAILED=1
        adopt_environment "$("$DEV_DIR/servers" env)"
        HOW_TO_STOP='dev/servers down'
    else
        say 'servers: no Kafka Connect, so the Debezium tests are skipped; set POSTRIDER_TEST_CONNECT and POSTRIDER_TEST_REGISTRY'
    fi
}

# missing_servers prints the variables that are not set.
missing_servers() {
    local name
    for name in "${TEST_VARIABLES[@]}"; do [[ -n ${!name:-} ]] || echo "$name"; done
}

# adopt_environment LINES exports what `export NAME='value'` lines say, unless it is set.
adopt_environment() {
    local name value
    while IFS='=' read -r name value; do
        name=${name#export }
        [[ $name == POSTRIDER_TEST_* && -z ${!name:-} ]] || continue
        value=${value#\'}
        export "$name=${value%\'}"
    done <<<"$1"
}

# docker_works asks the engine, since a client alone starts nothing.
docker_works() { docker info >/dev/null 2>&1 && docker compose version >/dev/null 2>&1; }
compose() { docker compose --env-file "$DEV_DIR/versions.sh" -f "$DEV_DIR/compose.yaml" "$@"; }

compose_environment() {
    local host=127.0.0.1
    cat <<ENV
POSTRIDER_TEST_POSTGRES=postgres://postgres@$host:$POSTGRES_PORT/postgres?sslmode=disable
POSTRIDER_TEST_POSTGRES_NEWEST=postgres://postgres@$host:$POSTGRES_NEWEST_PORT/postgres?sslmode=disable
POSTRIDER_TEST_PGBOUNCER=postgres://postgres@$host:$PGBOUNCER_PORT/postgres?sslmode=disable
POSTRIDER_TEST_MYSQL=mysql://root@$host:$MYSQL_PORT/postrider_test
POSTRIDER_TEST_MARIADB=mariadb://root@$host:$MARIADB_PORT/postrider_test
POSTRIDER_TEST_KAFKA=$host:$KAFKA_PORT
ENV
}
