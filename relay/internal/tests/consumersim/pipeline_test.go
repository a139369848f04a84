//go:build synctests

package consumersim

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// After a duplicate the pipeline declines its next events. If that counted as an outage, the partition would start again
// and meet the same duplicate.
func TestPipeline_ReadsDuplicatesOnce(t *testing.T) {
	const events, duplicates = 300, 200
	withoutFaults(t, "a backlog that begins with them", func(w *world) {
		for n := range events {
			r := &kgo.Record{Topic: topic, Key: []byte("a"), Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(eventID(n))}}}
			require.NoError(w.t, w.client.ProduceSync(w.t.Context(), r).FirstErr())
		}
		for n := range duplicates {
			_, err := w.db.Exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)", group, eventID(n))
			require.NoError(w.t, err)
		}
		var skipped atomic.Int32
		c := consumer.New(consumer.Options{
			Group: group, Topics: []string{topic}, DB: w.db, Dialect: outbox.SQLite, Pipeline: pipeline,
			StatementHandler: func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
				return []consumer.Statement{{Query: noteEffect, Args: []any{e.ID, string(e.Key), 0}}}, nil
			},
			Hooks: consumer.Hooks{Handled: func(_, _ string, result consumer.Result, _ time.Duration) {
				if result == consumer.ResultDuplicate {
					skipped.Add(1)
				}
			}},
			Kafka:  []kgo.Opt{kgo.SeedBrokers(seedAddress), kgo.Dialer(w.net.DialContext), kgo.DisableClientMetrics()},
			Logger: slog.New(slog.NewTextHandler(w, nil)),
		})
		ctx, stop := context.WithCancel(w.t.Context())
		var running sync.WaitGroup
		running.Go(func() { assert.NoError(w.t, c.Run(ctx)) })
		defer running.Wait()
		defer stop()

		w.await("the backlog is applied", w.drained)
		var effects int
		require.NoError(w.t, w.db.QueryRow("SELECT COUNT(*) FROM effects").Scan(&effects))
		require.Equal(w.t, 1+events-duplicates, effects)
		require.EqualValues(w.t, duplicates, skipped.Load())
	})
}
