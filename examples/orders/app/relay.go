package app

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/shop"
	"github.com/postrider/postrider/examples/orders/stage"
	"github.com/postrider/postrider/outbox"
)

// relay runs what `postrider run` runs, on the order service's database, until ctx ends.
func (o Options) relay(ctx context.Context, set *database.Set) error {
	settings := map[string]string{
		"database.url": set.URL(shop.Service), "kafka.bootstrap.servers": o.Kafka, "http.listen": o.RelayListen,
	}
	if o.Outbox != "" {
		settings["outbox.name"] = o.Outbox
	}
	// The relay would wait for a table that is not there.
	db, err := set.Of(ctx, shop.Service, "")
	if err != nil {
		return err
	}
	if !db.Partitioned {
		settings["retention.mode"] = "delete"
	}
	if db.Dialect == outbox.SQLite {
		settings["relay.source"] = "poll"
	}
	relay, err := stage.Relay(o.Stage, settings, o.Logger)
	if err != nil {
		return err
	}
	if err := relay.Run(ctx); err != nil {
		return o.stopped("relay", fmt.Errorf("run the relay: %w", err))
	}
	return nil
}
