// Package engine reads committed outbox rows, sends them and marks them. It owns the rules of order and failure, and knows no database,
// Kafka client, configuration or HTTP: the ports of package event supply those.
//
// Files are named for their stage.
//
//   - read*.go: one goroutine polls the store and queues each event for a flow.
//   - send*.go: one goroutine for each flow writes batches to its sink, and turns the results into outcomes.
//   - deadletter.go: the same goroutine copies a dead event to the dead-letter topic before it is marked.
//   - mark*.go: one or two settlers write outcomes to the table, and another goroutine retries rejected marks.
//   - lanes*.go: lanes are assigned and revoked, on the goroutines of event.Lanes.
//
// The stages share the gate, which keeps each key in order, and a budget, which bounds the events between read and mark.
package engine
