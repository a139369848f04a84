# shellcheck shell=bash
#
# registry: Apicurio Registry, in memory, for the full test tier. It serves Confluent's API too.

registry_install() {
    apt_install maven "openjdk-$JAVA_VERSION-jre-headless"
    [[ -f $REGISTRY_DIR/complete ]] || with_lock "$REGISTRY_DIR.lock" jars_fetch "$REGISTRY_DIR" registry_jars
}

registry_jars() {
    twice mvn -q -B "org.apache.maven.plugins:maven-dependency-plugin:$MAVEN_DEPENDENCY_PLUGIN_VERSION:copy" \
        -Dartifact="io.apicurio:apicurio-registry-app:$APICURIO_VERSION:tar.gz:all" -DoutputDirectory="$1" &&
        tar -xzf "$1"/*.tar.gz -C "$1" && rm "$1"/*.tar.gz
}

registry_port() { port "$REGISTRY_PORT"; }
registry_env() { echo "POSTRIDER_TEST_REGISTRY=http://127.0.0.1:$(registry_port)/apis/ccompat/v6"; }
registry_version() { echo "Apicurio Registry $APICURIO_VERSION"; }
registry_signal() { echo TERM; }
registry_prepare() { mkdir -p "$INSTANCE_DIR/registry/data"; }

# Its in-memory database fails most registrations that overlap, so it serves one request at a time.
registry_exec() {
    exec setsid "$(kafka_java_command)" -Xmx512m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dquarkus.thread-pool.max-threads=1 \
        -Dquarkus.http.host=127.0.0.1 -Dquarkus.http.port="$(registry_port)" \
        -jar "$REGISTRY_DIR/apicurio-registry-app-$APICURIO_VERSION-runner.jar"
}

registry_answers() { http_answers "$(registry_port)" /apis/ccompat/v6/subjects; }
