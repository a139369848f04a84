#!/bin/sh
# Regenerates the stores in this directory with keytool, following the steps in Kafka's security guide.
set -eu
cd "$(dirname "$0")"
rm -f ./*.jks ./*.p12
kt() { keytool -J-XX:TieredStopAtLevel=1 -noprompt "$@"; }
in_jks() { kt -storetype JKS -storepass store-secret "$@"; }
to_p12() {
    kt -importkeystore -srcstorepass store-secret -deststorepass store-secret -deststoretype PKCS12 "$@"
}

openssl req -x509 -newkey rsa:2048 -nodes -keyout ca.key -out ca.pem -subj '/CN=Test CA' -days 36500
in_jks -keystore trust.jks -importcert -alias CARoot -file ca.pem
cp trust.jks client.jks
in_jks -keystore client.jks -genkeypair -alias relay -keyalg RSA -dname CN=relay -keypass store-secret
in_jks -keystore client.jks -certreq -alias relay |
    openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 2 -days 36500 |
    in_jks -keystore client.jks -importcert -alias relay
to_p12 -srckeystore trust.jks -destkeystore trust.p12
to_p12 -srckeystore client.jks -destkeystore client.p12
to_p12 -srckeystore client.jks -destkeystore legacy.p12 -J-Dkeystore.pkcs12.legacy
in_jks -keystore client.jks -keypasswd -alias relay -keypass store-secret -new key-secret
rm ca.key
