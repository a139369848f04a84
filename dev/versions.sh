# shellcheck shell=bash disable=SC2034  # sourced; its values are read by the scripts beside it
#
# Every version and every port of the servers that the tests use, in one place. Docker Compose reads
# this file too, so it holds nothing but NAME=value.

# PostgreSQL: the release that Debian 12 carries, and the newest at hand.
POSTGRES_VERSION=15
POSTGRES_NEWEST_VERSION=18

# MySQL and the newest PostgreSQL are not in Debian 12. They come from a Debian tree of this suite,
# which is unpacked beside the system and never mixed with it. The suite moves, so MySQL is "9 at
# hand", not one fixed release; `dev/servers status` prints what is there.
NEWEST_SUITE=sid
NEWEST_PACKAGES=mysql-server,postgresql-$POSTGRES_NEWEST_VERSION

# Kafka comes from Maven. Its log4j binding must be the one for the slf4j that Kafka resolves to.
KAFKA_SCALA=2.13
KAFKA_VERSION=4.3.1
LOG4J_VERSION=2.26.1
MAVEN_DEPENDENCY_PLUGIN_VERSION=3.11.0
DEBEZIUM_VERSION=3.6.1.Final
APICURIO_VERSION=2.3.1.Final
JAVA_VERSION=17
PYTHON_NEWEST_VERSION=3.14
PATRONI_VERSION=4.1.5

# Older releases (lib/older.sh). The databases come from conda-forge.
KAFKA_3_9_VERSION=3.9.1
SLF4J_RELOAD4J_VERSION=1.7.36
MYSQL_8_0_VERSION=8.0.33
MYSQL_8_4_VERSION=8.4.2
POSTGRES_13_VERSION=13.23

# Where Docker Compose runs the servers (compose.yaml), MySQL and MariaDB are these images.
MYSQL_IMAGE_VERSION=9
MARIADB_IMAGE_VERSION=10.11

# Ports on 127.0.0.1 of the default instance. Other instances add a multiple of ten, so no two bases
# may differ by a multiple of ten below 600 (dev/lib/instance.sh).
POSTGRES_PORT=15432
POSTGRES_NEWEST_PORT=18432
MYSQL_PORT=13307
MARIADB_PORT=13310
KAFKA_PORT=19092
KAFKA_CONTROLLER_PORT=19093
# Three brokers that are one cluster.
KAFKA_1_PORT=20091
KAFKA_2_PORT=20092
KAFKA_3_PORT=20093
KAFKA_1_CONTROLLER_PORT=20094
KAFKA_2_CONTROLLER_PORT=20095
KAFKA_3_CONTROLLER_PORT=20096
# The proxy that delays their connections takes this port and the next two.
KAFKA_NETWORK_PORT=20097
# Primary/standby pairs.
POSTGRES_A_PORT=17441
POSTGRES_B_PORT=17442
PGPOOL_PORT=17443
MYSQL_A_PORT=14321
MYSQL_B_PORT=14322
MARIADB_A_PORT=14323
MARIADB_B_PORT=14324
# Two Patroni nodes behind HAProxy. Each node also takes the next two ports, for its REST API and for Raft.
PATRONI_A_PORT=21431
PATRONI_B_PORT=21434
HAPROXY_PORT=21437
PGBOUNCER_PORT=16432
CONNECT_PORT=18083
CONNECT_AT_LEAST_ONCE_PORT=18084
CONNECT_EXACTLY_ONCE_PORT=18085
REGISTRY_PORT=18081

# Checks that dev/test runs besides the tests.
GOLANGCI_LINT_VERSION=v2.15.0
GOTESTSUM_VERSION=v1.13.0
HELM_VERSION=4.2.0
KUBERNETES_VERSION=1.34.3
ETCD_VERSION=3.4.16
APIDIFF_VERSION=v0.0.0-20261211212107-2c960c75c82f

# The consumer's tests use these with the library's franz-go (lib/library.sh). They are the oldest that kfake accepts.
LIBRARY_KADM_VERSION=v1.18.0
LIBRARY_KMSG_VERSION=v1.14.0

# Every release, oldest first. The tests read what each has stored, and compare behaviour with the last one alone.
RELEASED_COMMITS=6cf61d8,66410a9,79f214bc,88c3a8a2,68e441ea,76000fd7,4d692a09,e1c03099
