// Package relay is the engine that publishes committed outbox rows to Kafka. To run a relay inside a Go service, call
// [github.com/postrider/postrider/relay/app.Embed] instead of using this package.
//
// # Which package you need
//
//   - To write events: [github.com/postrider/postrider/outbox].
//   - To consume them: [github.com/postrider/postrider/inbox/consumer].
//   - To run the relay as its own process: the postrider command, and no package.
//   - To add a database or a destination: the [Store] and [Sink] interfaces here, and the tests in
//     [github.com/postrider/postrider/relay/internal/tests/relaytest].
//
// The engine owns the rules of order and failure. It knows no database, Kafka client, configuration or HTTP: a [Store],
// a [Sink] and [Lanes] supply those.
//
// # The pipeline
//
// Files are named for their stage.
//
//   - read*.go: one goroutine polls the store and queues each event for a flow.
//   - router.go, encoder*.go: an event becomes a Kafka record.
//   - send*.go: one goroutine for each flow writes batches to its sink, and turns the results into outcomes.
//   - deadletter.go: the same goroutine copies a dead event to the dead-letter topic before it is marked.
//   - mark*.go: one or two settlers write outcomes to the table, and another goroutine retries rejected marks.
//   - lanes*.go: lanes are assigned and revoked, on the goroutines of [Lanes].
//
// The stages share two parts under internal/engine. The gate keeps each key in order, and the budget bounds the events
// between read and mark. The optional methods of stores and sinks are listed in optional.go.
package relay
