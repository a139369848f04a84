# shellcheck shell=bash disable=SC2034  # TEST_FLAGS is read by gotest.sh
#
# Runs the suites that depend on a server's version on each older release, one release at a time.

# End-to-end subjects that have little to do with the version of a server.
VERSION_NEUTRAL='^Test(Browser|Debezium|Deploy|Distant|LanguageGuide|Plan|Quota|Release|SQLite|TableContract|Upgrade)'

# Package filters for run_tests.
postgres_suites() { [[ ${1#"$ROOT"} =~ ^/relay/internal/(source/postgres(/pgwal)?|tests/librarytest)$ ]]; }
mysql_suites() { [[ ${1#"$ROOT"} =~ ^/relay/internal/(source/mysql(/binlog)?|tests/librarytest)$ ]]; }
kafka_suites() { [[ ${1#"$ROOT"} =~ ^/relay/internal/(kafka/(cluster|lanes|txn)|ops/deadletters|tests/consumertest)$ ]]; }
database_matrices() { [[ ${1#"$ROOT"} =~ ^/relay/internal/(source/table|tests/e2e)$ ]]; }
crash_suite() { [[ $1 == "$ROOT/relay/internal/tests/crash" ]]; }

tier_compat() {
    use_seed 1
    TEST_FLAGS=(-vet=off -timeout 3h -p 1)
    run_compat
}

# run_compat tests on the releases in RELEASES, or on all. It stops the servers that it started.
run_compat() {
    local name before failed
    ((${#RELEASES[@]})) || RELEASES=("${OLDER_SERVERS[@]}")
    for name in "${RELEASES[@]}"; do
        if [[ $TIER == full && ${CI:-} != true ]] && ! can_install "$name"; then
            SKIPPED_RELEASES+=" $name"
            continue
        fi
        before=$("$DEV_DIR/servers" env "$name") failed=${#FAILURES[@]}
        stage "start $name" "$DEV_DIR/servers" up "$name"
        ((${#FAILURES[@]} > failed)) || test_release "$name"
        [[ $before != *'is not up'* ]] || "$DEV_DIR/servers" down "$name"
    done
}

can_install() { ((EUID == 0)) && debian && { [[ $1 == kafka-* ]] || command -v micromamba >/dev/null; }; }

# test_release NAME hides all servers but that one and its counterpart: Kafka for a database, PostgreSQL for Kafka.
test_release() {
    local kind=${1%%-*} variable counterpart=POSTRIDER_TEST_KAFKA e2e_tier=full
    # Only the full tier has every case for every database, which Kafka does not need.
    [[ $kind != kafka ]] || counterpart=POSTRIDER_TEST_POSTGRES e2e_tier=wide
    for variable in CI "${TEST_VARIABLES[@]}" "POSTRIDER_DEV_${kind^^}"; do
        [[ $variable == "$counterpart" ]] || local -x "$variable="
    done
    eval "$("$DEV_DIR/servers" env "$1")"
    POSTRIDER_TEST_TIER=wide run_tests "$1" "${kind}_suites" -parallel 8
    POSTRIDER_TEST_TIER=$e2e_tier run_tests "$1-e2e" database_matrices -parallel 4 -skip "$VERSION_NEUTRAL|./^sqlite\$"
    [[ $kind != kafka ]] || POSTRIDER_TEST_TIER=full run_tests "$1-cluster" crash_suite -run '^TestCluster$'
}
