package e2e

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// startPoints runs a consumer from the moment when its database has a position, as a reader of the recipes starts it.
func (d *devRun) startPoints() (stop func()) {
	points := consumer.New(consumer.Options{
		Group: "points", Topics: []string{"Order-events"}, DB: d.db, Dialect: outbox.SQLite, Logger: slog.New(slog.DiscardHandler),
		Kafka: []kgo.Opt{kgo.SeedBrokers(d.brokers), kgo.MetadataMinAge(100 * time.Millisecond)},
		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			_, err := tx.ExecContext(ctx, "INSERT INTO handled VALUES (?)", e.ID)
			return err
		},
	})
	ctx, cancel := context.WithCancel(d.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		for errors.Is(d.db.QueryRowContext(ctx, "SELECT 1 FROM inbox_watermarks").Scan(new(int)), sql.ErrNoRows) {
			time.Sleep(20 * time.Millisecond)
		}
		assert.NoError(d.t, points.Run(ctx))
	})
	stop = func() { cancel(); running.Wait() }
	d.t.Cleanup(stop)
	return stop
}

func TestManual_Recipes(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/operate/recipes.md")
	d.env = append(d.env, "POINTS_URL="+d.at.Database)
	d.createTopic("Order-events", 1, map[string]*string{"retention.ms": new("604800000")})
	d.exec("CREATE TABLE handled (event_id TEXT)")
	var all []string
	publish := func(id, key, kind string) {
		d.exec(insertOrderEvents + "('" + id + "', 'Order', '" + key + "', '" + kind + "', '{}')")
		all = append(all, id)
		d.awaitCount("status = 'SENT'", len(all))
	}
	expire := func() {
		ends, err := d.admin.ListEndOffsets(t.Context(), "Order-events")
		require.NoError(t, err)
		_, err = d.admin.DeleteRecords(t.Context(), ends.Offsets())
		require.NoError(t, err)
	}
	awaitHandled := func(want ...string) {
		d.await("the handler", func() bool { return len(d.column("SELECT event_id FROM handled")) >= len(want) })
		require.ElementsMatch(t, want, d.column("SELECT event_id FROM handled"))
	}

	publish("e1", "42", "OrderPlaced")
	publish("e2", "42", "OrderPaid")
	publish("e3", "43", "OrderPlaced")
	expire()
	stop := d.startPoints()
	p.shows("inbox backfill")
	stop()

	publish("e4", "43", "OrderPaid")
	expire()
	stop = d.startPoints()
	p.shows("inbox backfill")
	awaitHandled(all...)

	// The period of the bug begins among the records that Kafka still has.
	earlier := &kgo.Record{Topic: "Order-events", Timestamp: time.Now().Add(-7 * time.Hour), Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte("e4")}}}
	require.NoError(t, kafkatest.Client(t, d.brokers).ProduceSync(t.Context(), earlier).FirstErr())
	publish("e5", "43", "OrderRefunded")
	awaitHandled(all...)
	stop()
	p.shows("--forget")
	stop = d.startPoints()
	awaitHandled(append(all, "e5")...)
	stop()

	p.shows("inbox drop")
	d.exec("DELETE FROM handled")
	stop = d.startPoints()
	d.command("inbox backfill --inbox points=env:POINTS_URL --topics Order-events --allow-incomplete --yes")
	awaitHandled(all...)
	stop()

	p.shows("verify")
	p.shows("events erase")
	p.shows("deadletters trim")
	p.shows("inbox rename")
	p.shows("inbox drop")

	list := filepath.Join(t.TempDir(), "list.yaml")
	require.NoError(t, os.WriteFile(list, []byte(p.blocks("yaml")[0]), 0o600))
	d.env = append(d.env, "POSTRIDER_CONFIG="+list, "POSTRIDER_DATABASE_URL="+d.at.Database)
	p.shows("schema apply")
	require.Empty(t, d.column("SELECT event_id FROM bulk_events"))
}
