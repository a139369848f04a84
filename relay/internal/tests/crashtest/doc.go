// Package crashtest checks the recorded history of a run against the delivery guarantees. Check compares the writers'
// ledger, the outbox table and the topics; CheckChain also compares what consumers applied.
package crashtest
