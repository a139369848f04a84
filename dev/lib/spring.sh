# shellcheck shell=bash
#
# The checks and tests of sdk/spring and examples/spring. Their pom.xml files pin the tools and libraries.

SPRING_SDK=$ROOT/sdk/spring

# java_runtime installs, where it may, a JDK and Maven.
java_runtime() {
    ((EUID == 0)) && debian || return 0
    command -v javac >/dev/null || apt_install "openjdk-$JAVA_VERSION-jdk-headless"
    command -v mvn >/dev/null || apt_install maven
}

# maven ARGUMENT… prints the output only on a failure. A build is too short for Java's optimizing compiler to pay off.
maven() (
    java_runtime >&2
    hash javac mvn 2>/dev/null || die "the Java checks need Maven and a JDK on PATH, version $JAVA_VERSION or later"
    MAVEN_OPTS="-XX:+UseSerialGC -XX:TieredStopAtLevel=1 ${MAVEN_OPTS:-}" quietly mvn --quiet --batch-mode "$@"
)

# with_starter MODULE ARGUMENT… builds a module in one run with the starter, which therefore need not be installed.
with_starter() {
    local both=$SPRING_SDK/target/with-${1##*/}.xml
    mkdir -p "${both%/*}"
    cat >"$both" <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>dev</groupId><artifactId>both</artifactId><version>1</version><packaging>pom</packaging>
  <modules><module>..</module><module>../../../$1</module></modules>
</project>
POM
    maven --file "$both" "${@:2}"
}

check_spring() {
    with_starter examples/spring -Dmaven.compiler.failOnWarning test-compile && maven --file "$SPRING_SDK" checkstyle:check
}

test_event_classes() { with_starter sdk/spring/event-classes -Dtest=EventClassesTest -Dsurefire.failIfNoSpecifiedTests=false "$@" test; }

# test_spring runs the starter's tests, unless Go packages or flags were named. They compare its tables with the binary's.
test_spring() {
    ((${#PATTERNS[@]} + ${#USER_FLAGS[@]} == 0)) || return 0
    stage 'spring, Boot 3' maven --file "$SPRING_SDK" test
    stage 'spring, Boot 4' maven --file "$SPRING_SDK" -Dboot4 test
    stage 'spring, Lombok and Kotlin on Boot 3' test_event_classes
    stage 'spring, Lombok and Kotlin on Boot 4' test_event_classes -Pon-boot4
}

# test_libraries_briefly is for the default tier. The suites run side by side, and Python's, which mostly waits, in three parts.
test_libraries_briefly() {
    local job part status=0 jobs=()
    maven --file "$SPRING_SDK" -DexcludedGroups=wide test >"$WORK/library-spring.log" 2>&1 &
    jobs+=($!)
    for part in 0 1 2; do
        PYTEST_ADDOPTS=$(cd "$PYTHON_SDK" && printf '%s\n' tests/test_*.py | awk "NR % 3 == $part") \
            run_pytest >"$WORK/library-python-$part.log" 2>&1 &
        jobs+=($!)
    done
    for job in "${jobs[@]}"; do wait "$job" || status=1; done
    cat "$WORK"/library-*.log
    return $status
}
