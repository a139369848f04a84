package app_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/app"
	"github.com/postrider/postrider/examples/orders/broker"
	"github.com/postrider/postrider/examples/orders/databasetest"
	"github.com/postrider/postrider/examples/orders/downstream"
	"github.com/postrider/postrider/examples/orders/shop"
	"github.com/postrider/postrider/examples/orders/stage"
)

// TestParts_ByThemselves runs the order service, each service behind it and the relay as the processes that they
// would be, with nothing in common but where databases and Kafka are.
func TestParts_ByThemselves(t *testing.T) {
	t.Parallel()
	b, err := broker.Start(t.Context(), "", t.TempDir())
	require.NoError(t, err)
	defer b.Stop()
	o := app.Options{DatabaseURL: "sqlite:" + t.TempDir(), Kafka: b.Addr(), Topic: "order-events", Listen: "127.0.0.1:0"}
	ctx, stop := context.WithCancel(t.Context())
	var parts sync.WaitGroup
	run := func(name string, part func() error) {
		parts.Go(func() {
			if err := part(); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
	started := make(chan app.Addresses, 1)
	run("serve", func() error {
		o := o
		o.Kafka = "" // it needs none
		o.Started = func(a app.Addresses) { started <- a }
		return app.Serve(ctx, o)
	})
	e := &example{t: t, o: o, at: <-started}
	for _, name := range append(downstream.Names(), "search") { // two of search share its partitions
		run("consume "+name, func() error { return app.Consume(ctx, o, name) })
	}
	e.place(12)
	require.Equal(t, 0, e.effects()["points"], "nobody has sent an event")

	embedded, err := stage.Relay(2, map[string]string{
		"database.url": o.DatabaseURL + "/orders.db", "kafka.bootstrap.servers": b.Addr(), "http.listen": "off",
	}, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	run("relay", func() error { return embedded.Run(ctx) })
	e.settled()
	stop()
	parts.Wait()
}

// TestAll_WithoutRelay leaves the relay to somebody else, who does not come.
func TestAll_WithoutRelay(t *testing.T) {
	t.Parallel()
	b, err := broker.Start(t.Context(), "", t.TempDir())
	require.NoError(t, err)
	defer b.Stop()
	o := app.Options{DatabaseURL: "sqlite:" + t.TempDir(), Kafka: b.Addr(), Topic: "order-events", NoRelay: true}
	e := start(t, o)
	e.place(10)
	e.halt()
	set := databasetest.Open(t, o.DatabaseURL)
	db, err := set.Of(t.Context(), shop.Service, "")
	require.NoError(t, err)
	var touched int
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT COUNT(*) FROM outbox_events WHERE status <> 'NEW'`).Scan(&touched))
	require.Zero(t, touched)
	e.o.NoRelay = false
	e.run()
	e.settled()
	e.halt()
}
