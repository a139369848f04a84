package e2e

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// The primary loses its synchronous standby, takes some events, and dies. None of those may count as applied.
func TestConsumerFailover_FinishesNoEventThatTheStandbyLacks(t *testing.T) {
	t.Parallel()
	pipeline := func(o *consumer.Options) {
		o.Handler, o.Pipeline, o.HandlerTimeout = nil, consumerpgx.Pipeline, 3*time.Second
		o.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
			return []consumer.Statement{{Query: countingUpdate(e)}}, nil
		}
	}
	for name, change := range map[string]func(*consumer.Options){
		"batch":               func(o *consumer.Options) { o.Batch = 50 },
		"default":             func(*consumer.Options) {},
		"pipeline":            pipeline,
		"pipeline of batches": func(o *consumer.Options) { pipeline(o); o.Batch = 50 },
		"watermark": func(o *consumer.Options) {
			o.Fence = inbox.NewWatermark(outbox.Postgres, o.Group, inbox.WatermarkOptions{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			if t.Parallel(); name != "batch" {
				tier.Full(t)
			}
			r := newPair(t, onPostgres)
			r.createCounters()
			r.exec(`CREATE ROLE service LOGIN PASSWORD 'test'; GRANT SELECT, INSERT ON ALL TABLES IN SCHEMA ` + r.schemaOf("counters") + ` TO service;
				GRANT DELETE ON inbox_events, inbox_parked TO service; GRANT UPDATE ON counters, inbox_watermarks TO service;
				GRANT USAGE ON SCHEMA ` + r.schemaOf("counters") + ` TO service`)
			r.a.User = url.UserPassword("service", "test")
			r.useHosts(r.b.Host + "," + r.a.Host)
			c := r.startCounting(name == "default", change)
			_, before := c.totals()
			r.servers("kill", "b")
			c.produce(2)

			// The wide tier outlasts a batch's limit, and the full tier also the watchdog's first probes.
			for began := time.Now(); time.Since(began) < tier.Pick(7*time.Second, 40*time.Second); time.Sleep(200 * time.Millisecond) {
				_, calls := c.totals()
				require.Equal(t, before, calls, "a COMMIT was canceled, and so took effect on the primary alone")
			}

			// A terminated backend commits locally too. The retry finds the inbox rows, and must wait for the standby again.
			const waiting = " FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND usename = 'service'"
			r.exec("SELECT pg_terminate_backend(pid, 10000)" + waiting)
			r.await("the retry's commit", func() bool { return r.db.QueryRow("SELECT 1"+waiting).Scan(new(int)) == nil })
			_, calls := c.totals()
			require.Greater(t, calls, before)

			r.servers("kill", "a")
			r.servers("up", "b")
			r.promote()
			c.requireRecovery()
		})
	}
}

func (r *pair) schemaOf(table string) (name string) {
	require.NoError(r.t, r.db.QueryRow("SELECT relnamespace::regnamespace::text FROM pg_class WHERE oid = $1::regclass", table).Scan(&name))
	return name
}
