# shellcheck shell=bash disable=SC2034  # TEST_FLAGS is read by gotest.sh
#
# What each tier runs. Within a package, tests select their own cases through relay/internal/tests/tier.

# The simulations need this tag, which lets franz-go's locks block in virtual time. Other tests are
# built without it, as the product is.
VIRTUAL_TAG=synctests

# Package filters for run_tests.
simulated() { tests_mention "$1" "^//go:build.*$VIRTUAL_TAG"; }
real_time() { ! simulated "$1"; }
concurrent() { [[ ${1#"$ROOT"} =~ ^/(relay/internal/(engine|kafka/(cluster|txn))|inbox/consumer|.*/consumertest)$ ]]; }
short_timeouts() { [[ ${1#"$ROOT"} =~ ^/relay/internal/kafka/(cluster|lanes|txn)$ ]]; }
heavy() { [[ ${1#"$ROOT"} =~ ^/(examples/orders/app|relay/internal/(source/(postgres|mysql)|tests/(clients|consumertest|crash|librarytest)))$ ]]; }
end_to_end() { [[ $1 == "$ROOT/relay/internal/tests/e2e" ]]; }
example_services() { [[ $1 == "$ROOT/relay/internal/tests/services" ]]; }
ordinary() { real_time "$1" && ! short_timeouts "$1" && ! heavy "$1" && ! end_to_end "$1" && ! example_services "$1"; }
library() { [[ ! ${1#"$ROOT"} =~ ^/(relay|examples)(/|$) ]]; } # Its tests need no server.
runs_binary() { [[ ${1#"$ROOT"} =~ ^/relay/internal/tests/(crash|e2e)$ ]]; }
light() { real_time "$1" && ! library "$1" && ! runs_binary "$1" && ! short_timeouts "$1"; }
quick_to_build() { real_time "$1" && [[ ! ${1#"$ROOT"} =~ ^/(examples|relay/(app|bench|cmd|internal/(console|ops|run|store)))(/|$) ]]; }
reduced_under_race() { [[ ${1#"$ROOT"} =~ ^/relay/internal/(engine|source/(sqlite|table))$ ]]; }
has_big_tables() { tests_mention "$1" POSTRIDER_TEST_BIG; }
measures_memory() { tests_mention "$1" '^func Test\w+FitsIn[0-9]+MiB'; }
has_mutations() { tests_mention "$1" '^func TestPlantedBugs'; }

use_seed() {
    export POSTRIDER_TEST_SEED=${POSTRIDER_TEST_SEED:-$1}
    [[ $POSTRIDER_TEST_SEED =~ ^[1-9][0-9]*$ ]] || die 'POSTRIDER_TEST_SEED must be a positive integer'
    export RAPID_SEED=${RAPID_SEED:-$POSTRIDER_TEST_SEED}
}

has_run_flag() { [[ " ${USER_FLAGS[*]}" =~ \ --?run[\ =] ]]; }

tier_quick() {
    use_seed 1
    unset CI "${TEST_VARIABLES[@]}" # with CI=true a test fails when its server is missing
    TEST_FLAGS=(-short -vet=off -timeout 10m)
    use_selection 'none|only'
    # Building takes most of this tier's time, so the packages that are slowest to build run only if they are named.
    if ((${#PATTERNS[@]})); then
        run_tests tests real_time -p 3 -parallel 8
        run_tests simulations simulated -tags "$VIRTUAL_TAG"
    else
        run_tests tests quick_to_build -p 3 -parallel 8
    fi
}

# The default tier needs no tool but gotestsum, and no release but the newest.
tier_default() {
    local began
    use_seed 1
    use_only_servers kafka mysql postgres
    # Other servers would make the time depend on what happens to be running. A test chosen with -run may use them.
    has_run_flag || hide_other_servers
    TEST_FLAGS=(-vet=off -timeout 10m)
    use_selection none
    # A fresh machine takes minutes to install the servers, so the work that needs none comes first.
    provide_servers >/dev/null 2>&1 &
    run_tests library library -p 3 -parallel 8
    run_tests simulations simulated -tags "$VIRTUAL_TAG"
    share_binary
    if is_selected relay/internal/tests/e2e; then stage "build ${RELEASED[-1]}" build_release "${RELEASED[-1]}"; fi
    began=$(now_ms)
    wait
    provide_servers # This time it only reports the servers, or their failure.
    TIMES+=("$(seconds_since "$began")" 'wait for the servers')
    local -x CI= # With CI=true, a test would fail for lack of a server that this tier leaves out.
    run_tests tests light -p 4 -parallel 8
    run_tests kafka short_timeouts -p 3 -parallel 12
    run_with_library_drivers -run "$LIBRARY_SAMPLE"
    run_tests binary runs_binary -p 2 -parallel 12
    ((${#PATTERNS[@]} + ${#USER_FLAGS[@]} == 0)) || return 0
    stage 'python, spring' test_libraries_briefly
    stage guarantees check_guarantees
}

# check_guarantees holds that a test of each guarantee has run, as the logs show.
check_guarantees() {
    # Without root, the failover test cannot start servers of its own.
    if [[ -n $(missing_servers) ]] || ((EUID != 0)) || ! debian; then
        say 'not checked that every guarantee was tested: that takes every server, and root on Debian'
        return
    fi
    POSTRIDER_TEST_LOGS=$LOGS quietly go -C "$ROOT" test -count=1 -vet=off ./relay/internal/tests/guarantees
}

# Most tests wait for a server or a timer, so more run at once than there are cores. The counts are fixed
# because the servers' connection limits do not grow with the machine.
tier_wide() {
    use_seed 1
    TEST_FLAGS=(-vet=off -timeout 30m) # golangci-lint runs vet
    share_binary
    run_tests tests ordinary -p 3 -parallel 8
    # Each of these fills two cores by itself. Linux also divides the CPU between sessions, and every PostgreSQL
    # connection is one, so busy connections would starve MySQL and Kafka until other packages' timeouts expire.
    run_tests heavy heavy -p 1 -parallel 8
    run_with_library_drivers
    run_tests end-to-end end_to_end -parallel 6 # More would only add relays that poll while they wait for a core.
    if is_selected relay/internal/tests/services; then python_compiler; fi
    run_tests services example_services -parallel 3 # Starting Spring keeps a core busy for seconds.
    test_python
    test_spring
    run_tests kafka short_timeouts -p 3 -parallel 12 # apart, so that other packages cannot starve their brokers
    # The race detector is several times slower, so only the full tier applies it to everything.
    run_tests race concurrent -p 2 -parallel 8 "${RACE[@]}" \
        -run '^Test(Relay_|RejectedMark|Simulation$|Sink_Conformance|Consumer_)' -skip 'MarksInOrder|StatementHandler'
    run_tests simulations simulated -tags "$VIRTUAL_TAG"
}

# share_binary links the relay once for the packages that run it.
share_binary() {
    # With flags such as -race or -cover, each package builds the binary that it needs.
    is_selected relay/internal/tests/e2e && ((${#USER_FLAGS[@]} == 0)) || return 0
    stage 'build postrider' go -C "$ROOT" build -ldflags=-w -o "$WORK/postrider" ./relay/cmd/postrider
    export POSTRIDER_TEST_BINARY=${POSTRIDER_TEST_BINARY:-$WORK/postrider}
}

# The full tier takes hours, so its parts can be run one at a time.
FULL_PARTS=(race simulations fixed-seeds big-tables memory mixed-fleet broker-kill alerts python spring library-drivers older-servers mutations fuzzing)

tier_full() {
    local part
    use_seed $((RANDOM * 32768 + RANDOM + 1))
    say "replay with POSTRIDER_TEST_SEED=$POSTRIDER_TEST_SEED"
    TEST_FLAGS=(-vet=off -timeout 3h -p 2)
    if ((${#PARTS[@]} == 0)); then
        PARTS=("${FULL_PARTS[@]}")
        if has_run_flag; then
            say "skipped because of -run: ${PARTS[*]:3}"
            PARTS=("${PARTS[@]:0:3}")
        fi
    fi
    for part in "${PARTS[@]}"; do "full_${part//-/_}"; done
}

# The alerts' waits are shortened to seconds, so their test must not share the cores with other packages.
ALERTS_TEST=^TestPrometheus_

full_race() {
    local skip=(-skip "$ALERTS_TEST")
    if has_run_flag; then skip=(); fi
    if is_selected relay/internal/tests/services; then python_compiler; fi
    run_tests race real_time -parallel 4 "${RACE[@]}" "${skip[@]}"
}

full_python() { full_library test_python; }
full_spring() { full_library test_spring; }

full_library() {
    [[ ${PATTERNS[*]:-$ROOT/...} == "$ROOT/..." ]] || return 0
    local PATTERNS=() POSTRIDER_TEST_BINARY # The other parts build their own binaries.
    share_binary
    "$1"
}

full_alerts() { run_tests alerts example_services -run "$ALERTS_TEST"; }

full_simulations() {
    POSTRIDER_SIM_SEEDS=20 POSTRIDER_SIM_FRESH=0 run_tests simulations-race simulated -tags "$VIRTUAL_TAG" "${RACE[@]}"
}

full_fixed_seeds() {
    POSTRIDER_TEST_SEED=1 run_tests tests reduced_under_race
    POSTRIDER_TEST_SEED=1 run_tests simulations simulated -tags "$VIRTUAL_TAG"
}

full_big_tables() { POSTRIDER_TEST_BIG=1 run_tests big-tables has_big_tables -p 1 -run '^TestCase_C17_'; }

# These tests skip themselves under the race detector.
full_memory() { run_tests memory measures_memory -run 'FitsIn[0-9]+MiB$'; }

full_library_drivers() { run_with_library_drivers; }

full_older_servers() { run_compat; }

full_mutations() {
    POSTRIDER_PLANTED=${POSTRIDER_PLANTED:-1} POSTRIDER_TEST_SEED=1 \
        run_tests mutations has_mutations -p 1 -tags "$VIRTUAL_TAG" -run '^TestPlantedBugs'
}

full_fuzzing() { run_fuzzers; }

is_selected() { [[ " ${SELECTED[*]} " == *" $ROOT/$1 "* ]]; }
runs_older_relay() { tests_mention "$1" POSTRIDER_CRASH_OLDER; }
kills_broker() { tests_mention "$1" POSTRIDER_TEST_KAFKA_TO_KILL; }

full_mixed_fleet() {
    is_selected relay/internal/tests/crash || return 0
    stage "build ${RELEASED[-1]}" build_release "${RELEASED[-1]}"
    POSTRIDER_CRASH_OLDER=$(release_dir "${RELEASED[-1]}")/postrider run_tests mixed-fleet runs_older_relay -run '^TestFleet_Older$'
}

# full_broker_kill gives the test that kills Kafka a broker of its own.
full_broker_kill() {
    local instance=kill-$$
    is_selected relay/internal/kafka/txn && ((EUID == 0)) && debian || return 0
    POSTRIDER_DEV_INSTANCE=$instance stage 'start a spare broker' "$DEV_DIR/servers" up kafka
    POSTRIDER_TEST_KAFKA_TO_KILL=$instance run_tests broker-kill kills_broker -run 'BrokerKilled$'
    if POSTRIDER_DEV_INSTANCE=$instance quietly "$DEV_DIR/servers" wipe; then rm -rf "${INSTANCES_DIR:?}/$instance"; fi
}
