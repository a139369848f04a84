// This file holds the manual's short Go blocks, so that the compiler checks them.

package main_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/propagation"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/inbox/observe"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/app"
)

func use(...any) {}

func _(ctx context.Context, tx *sql.Tx, writer *outbox.Writer, event outbox.Event, user int) {
	_, err := writer.Exec(ctx, tx, []outbox.Event{event}, `UPDATE accounts SET orders = orders + 1 WHERE id = $1`, user)
	use(err)
}

func _() {
	schemas, err := catalog.Load("schemas")
	use(err)
	writer := outbox.New(outbox.Postgres, outbox.Options{Transforms: []outbox.Transform{schemas.Transform}})
	use(writer)
}

func _() {
	keys, err := protect.LoadEncryptionKeys("keys.json")
	use(err)
	rules, err := protect.New(protect.Options{EncryptionKeys: keys, Rules: []protect.Rule{
		{EventType: "OrderPlaced", Drop: []string{"$.card.cvv"}, Encrypt: []string{"$.phone"}},
	}})
	use(err)
	writer := outbox.New(outbox.Postgres, outbox.Options{Transforms: []outbox.Transform{rules.Apply}})
	use(writer)
}

func _() {
	writer := outbox.New(outbox.Postgres, outbox.Options{TraceContext: func(ctx context.Context) (string, string) {
		carrier := propagation.MapCarrier{}
		propagation.TraceContext{}.Inject(ctx, carrier)
		return carrier["traceparent"], carrier["tracestate"]
	}})
	use(writer)
}

func _(options *consumer.Options) {
	keys, err := protect.LoadEncryptionKeys("keys.json")
	use(err)
	options.Decrypt = keys.Decrypt
}

func _(mux *http.ServeMux) {
	relay, err := app.Embed(app.EmbedOptions{
		Settings: map[string]string{
			"database.url":            os.Getenv("DATABASE_URL"),
			"kafka.bootstrap.servers": os.Getenv("KAFKA_BROKERS"),
			"outbox.name":             "shop", // unique per outbox table
		},
		Logger:     slog.Default(),
		Registerer: prometheus.DefaultRegisterer,
	})
	use(err)
	mux.Handle("/postrider/", relay.Handler())
}

func _(err, errRateLimited, errAccountClosed error) error {
	switch {
	case errors.Is(err, errRateLimited):
		return consumer.RetryAfter(time.Minute, err)
	case errors.Is(err, errAccountClosed):
		return consumer.Permanent(err)
	}
	return err
}

func _(options *consumer.Options) {
	metrics, err := observe.Register(prometheus.DefaultRegisterer) // once per process
	options.Hooks = observe.Join(metrics.Hooks(), observe.Tracing{Group: options.Group}.Hooks())
	use(err)
}

func _(ctx context.Context, tx *sql.Tx, eventID string, payload []byte, reserve func(context.Context, *sql.Tx, []byte) error) {
	box := inbox.New(outbox.Postgres, "inventory", inbox.Options{}) // "inventory" is the consumer group
	fresh, err := box.Once(ctx, tx, eventID, func(ctx context.Context) error { return reserve(ctx, tx, payload) })
	// Commit tx, then the offset. fresh is false for a duplicate.
	use(fresh, err)
}

func _(ctx context.Context, db *sql.DB) {
	_, err := inbox.New(outbox.Postgres, "inventory", inbox.Options{}).Prune(ctx, db, inbox.PruneOptions{OlderThan: 720 * time.Hour})
	use(err)
}

func _(ctx context.Context, db *sql.DB) {
	box := inbox.New(outbox.Postgres, "inventory", inbox.DayOptions())
	_, err := box.KeepDays(ctx, db, inbox.KeepOptions{OlderThan: 30 * 24 * time.Hour, TopicRetention: 7 * 24 * time.Hour})
	use(err)
}

func _(options *consumer.Options) {
	type OrderPlaced struct{ SKU string }
	options.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
		o, err := consumer.Decode[OrderPlaced](e)
		if err != nil {
			return nil, err
		}
		return []consumer.Statement{{Query: `UPDATE stock SET reserved = reserved + 1 WHERE sku = $1`, Args: []any{o.SKU}}}, nil
	}
	options.Pipeline = consumerpgx.Pipeline // DB must come from consumerpgx.Open, or use the driver "pgx".
	options.RetryTopics = []consumer.RetryTopic{{Delay: time.Minute}, {Delay: time.Hour}}
}

type OrderShipped struct {
	Courier string `json:"courier"` // This is the old name.
	Carrier string `json:"carrier"`
}

func (o OrderShipped) carrier() string { return cmp.Or(o.Carrier, o.Courier) }

func TestGuide_ChangedEventsDecodeAsItsTableSays(t *testing.T) {
	for payload, want := range map[string]string{`{"courier":"DHL"}`: "DHL", `{"carrier":"DHL","added":1}`: "DHL", `{"courier":"","shipper":"DHL"}`: ""} {
		o, err := consumer.Decode[OrderShipped](consumer.Event{Payload: []byte(payload)})
		require.NoError(t, err, payload)
		require.Equal(t, want, o.carrier(), payload)
	}
	for _, payload := range []string{`{"carrier":7}`, `{"shipper":"DHL"}`} {
		_, err := consumer.Decode[OrderShipped](consumer.Event{Payload: []byte(payload)})
		require.True(t, consumer.IsPermanent(err), payload)
	}
}

func TestGuide_OnlyAPointerReceivesATombstone(t *testing.T) {
	o, err := consumer.Decode[*OrderShipped](consumer.Event{})
	require.NoError(t, err)
	require.Nil(t, o)
	_, err = consumer.Decode[OrderShipped](consumer.Event{})
	require.True(t, consumer.IsPermanent(err))
}
