// Package consumer reads Kafka for one consumer group and runs a handler once per event, in a
// transaction of the handler's own database: the note in the inbox, what the handler changed and
// nothing else commit together, and only then may the group's offset move past the event.
//
//	db.SetMaxIdleConns(32) // as many as Options.MaxConcurrency
//	err := consumer.New(consumer.Options{
//		Group: "points", Topics: []string{"Order-events"},
//		Kafka: []kgo.Opt{kgo.SeedBrokers("localhost:9092")},
//		DB: db, Dialect: outbox.Postgres, Retry: consumer.PatientRetry(),
//		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
//			// UPDATE points SET ... through tx
//		},
//	}).Run(ctx)
//
// It owns the group's membership, the order of the events of a key, the offsets, and what happens to
// an event whose handler fails. It refuses to know how a business change is made, which driver is
// used, and how events came into Kafka.
package consumer
