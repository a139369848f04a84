// Package clients checks docs/consume/other-clients.md: its table against the Kafka clients, and its SQL against the databases.
//
// Each program in testdata takes the arguments CLIENT BROKERS TOPIC GROUP MODE, where MODE is "default" or "committed". It reads the topic
// from its start in that group, prints each record's event_id header, or "-" if it has no headers, and exits after the id "end".
package clients
