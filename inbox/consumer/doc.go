// Package consumer reads Kafka for one consumer group, and applies each event once to a SQL database. It records the event's
// id in a table, the inbox, in the same transaction as the handler's changes, and skips the ids that are already there.
// Events of one key run in order, and different keys run concurrently.
//
//	err := consumer.New(consumer.Options{
//		Group: "points", Topics: []string{"Order-events"},
//		Kafka: []kgo.Opt{kgo.SeedBrokers("localhost:9092")},
//		DB: db, Dialect: outbox.Postgres,
//		Handler: consumer.Types(consumer.On("OrderPaid", addPoints), consumer.Ignore("OrderViewed")),
//	}).Run(ctx)
//
// Create the tables first, with "postrider schema apply --only inbox". For pgx, see package consumerpgx.
//
// # Failures
//
// A failure rolls the event's transaction back, and holds back only the event's key. What follows depends on the error:
//
//   - If the database is down, read-only or full, or reports a deadlock, a lock timeout or a missing privilege, the event
//     waits without limit. It also waits when its connection is lost, up to ten times in a row.
//   - If either the database or the event can be the cause, as with a statement timeout, it waits for up to
//     Options.TimeoutGrace.
//   - Any other error uses one of the attempts of Options.Retry. After the last, the event is copied to the group's
//     dead-letter topic, from which "postrider deadletters replay" brings it back.
//
// Wrap the driver's errors with %w, so that they are recognized. A handler can decide for itself with [Permanent] and
// [RetryAfter], and [Consumer.Ready] reports what the consumer is waiting for.
package consumer
