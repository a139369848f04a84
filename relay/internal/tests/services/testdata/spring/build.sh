#!/bin/sh
#
# Usage: build.sh boot3|boot4|boot4-avro|boot4-peer|COMMIT
#
# Builds $OUT/KIND/shop/target/shop.jar from a copy of $EXAMPLES/spring, and installs nothing.

set -eu
dir=$OUT/$1 testdata=$PWD/testdata/spring modules='<module>shop</module>'
[ "${1#boot}" != "$1" ] || EXAMPLES=$(../../../../dev/released "$1")/examples
mkdir -p "$dir/shop"
cp -R "$EXAMPLES/spring/pom.xml" "$EXAMPLES/spring/src" "$dir/shop"

if [ -d "$EXAMPLES/../sdk/spring" ]; then
    modules="<module>sdk/spring</module>$modules"
    tar -cC "$EXAMPLES/.." LICENSE schema sdk/spring/pom.xml sdk/spring/src/main | tar -xC "$dir"
fi
if [ "${1#boot}" != "$1" ] && [ -z "${POSTRIDER_TEST_EXAMPLES:-}" ]; then
    cp "$testdata"/*.java "$dir/shop/src/main/java/example/shop"
elif [ "${1#boot}" = "$1" ]; then
    find "$EXAMPLES/../relay" -name Next.java -exec cp {} "$dir/shop/src/main/java/example/shop" \;
fi
cd "$dir"
if [ "$1" = boot4-avro ]; then
    cp "$testdata"/avro/*.java shop/src/main/java/example/shop
    sed -i.old 's|<dependencies>|&<dependency><groupId>io.apicurio</groupId><artifactId>apicurio-registry-serdes-avro-serde</artifactId><version>2.6.13.Final</version></dependency>|' shop/pom.xml
fi
if [ "$1" = boot4-peer ]; then
    cp "$testdata"/peer/*.java shop/src/main/java/example/shop
    sed -i.old 's|<dependencies>|&<dependency><groupId>io.confluent.parallelconsumer</groupId><artifactId>parallel-consumer-core</artifactId><version>0.5.3.3</version></dependency>|' shop/pom.xml
    # With the client of Kafka 4, it fetches records but handles none.
    sed -i.old 's|<dependencies>|&<dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>3.9.1</version></dependency>|' shop/pom.xml
fi
if [ "$1" = boot3 ]; then
    rm -f shop/src/main/java/example/shop/Loop.java shop/src/main/java/example/shop/WriteSpeed.java # These baselines for speed use Jackson 3.
    version=$(sed -n 's|.*<spring-boot.version>\(3[^<]*\)<.*|\1|p' sdk/spring/pom.xml)
    tr -d '\n' <shop/pom.xml | sed "s|<version>4[^<]*<|<version>$version<|; s|starter-webmvc|starter-web|
        s|boot</groupId> *<artifactId>spring-boot-starter-kafka|kafka</groupId><artifactId>spring-kafka|" >pom.xml
    mv pom.xml shop/
fi

cat >pom.xml <<POM
<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>test</groupId><artifactId>all</artifactId><version>1</version><packaging>pom</packaging>
  <modules>$modules</modules>
</project>
POM
MAVEN_OPTS='-XX:+UseSerialGC -XX:TieredStopAtLevel=1' mvn --quiet --batch-mode -Dmaven.test.skip package
