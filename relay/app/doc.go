// Package app composes the relay from a configuration: it opens the HTTP server, the store and the
// Kafka clients, waits for servers that do not answer yet, and drains before it closes them. It
// holds no rule of its own about events, and never touches signals or flags.
//
// Use [Embed] to run the relay inside a Go service, and [Run] for a process that only relays.
//
// The build tag postrider_slim makes a service that uses PostgreSQL smaller. It leaves out MySQL, MariaDB, SQLite,
// MSK IAM, JKS and PKCS12 stores, and the console; [Embed] rejects a setting that needs one of them.
package app
