package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/schema"
)

func onEachDialect(t *testing.T, test func(*testing.T, *world)) {
	t.Parallel()
	t.Run("sqlite", func(t *testing.T) { test(t, small(t, 1)) })
	t.Run("mariadb", func(t *testing.T) {
		tier.Full(t)
		test(t, mixed(t, server{"mariadb", outbox.MariaDB, "POSTRIDER_TEST_MARIADB"}, 1))
	})
	onEach(t, func(t *testing.T, s server) { test(t, mixed(t, s, 1)) })
}

func inTransaction(db *sql.DB, f func(*sql.Tx) error) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := f(tx); err != nil {
		return err
	}
	return tx.Commit()
}

func (w *world) createOutbox() *outbox.Writer {
	_, err := schema.Layout{Payload: outbox.Bytes}.Apply(w.t.Context(), w.db, w.dialect, schema.Outbox)
	require.NoError(w.t, err)
	return outbox.New(w.dialect, outbox.Options{})
}

// ordersConsumer records each event's effect, and then calls the handler.
func (w *world) ordersConsumer(handle consumer.Handler) *consumer.Consumer {
	return consumer.New(consumer.Options{Group: "g", Topics: []string{"Order-events"}, DB: w.db, Dialect: w.dialect,
		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			return errors.Join(w.apply(ctx, tx, e), handle(ctx, tx, e))
		}})
}

func orderEvent(id string, due time.Time) outbox.Event {
	return outbox.Event{ID: id, AggregateType: "Order", AggregateID: "1", Type: "T", Payload: []byte(id), NotBefore: due}
}

// fatalRecorder keeps the message that would have ended the test.
type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatal(args ...any) { r.message = fmt.Sprint(args...); runtime.Goexit() }

func (r *fatalRecorder) Fatalf(format string, args ...any) { r.Fatal(fmt.Sprintf(format, args...)) }

func drainFailure(t *testing.T, c *consumer.Consumer) string {
	recorder := &fatalRecorder{TB: t}
	var done sync.WaitGroup
	done.Go(func() { consumertest.Drain(recorder, c, outbox.Options{}) })
	done.Wait()
	return recorder.message
}

func TestDrain_SaysWhetherAFailingEventPredatesTheTest(t *testing.T) {
	onEachDialect(t, func(t *testing.T, w *world) {
		writer := w.createOutbox()
		c := w.ordersConsumer(func(context.Context, *sql.Tx, consumer.Event) error { return errors.New("refused") })
		t.Run("own event", func(t *testing.T) {
			require.NoError(t, inTransaction(w.db, func(tx *sql.Tx) error { return writer.Write(t.Context(), tx, orderEvent("1", time.Time{})) }))
			time.Sleep(time.Second)
			require.Equal(t, "handle event 1 (T): refused", drainFailure(t, c))
		})
		t.Run("leftover", func(t *testing.T) {
			require.Regexp(t, `refused\nthe event predates this test.*\n.*its own schema`, drainFailure(t, c))
		})
	})
}

func TestDrainUntil_DeliversInDueOrderWithoutCanceledEvents(t *testing.T) {
	onEachDialect(t, func(t *testing.T, w *world) {
		writer, now := w.createOutbox(), time.Now()
		hour := func(n time.Duration) time.Time { return now.Add(n * time.Hour) }
		c := w.ordersConsumer(func(ctx context.Context, tx *sql.Tx, e consumer.Event) (err error) {
			switch e.ID {
			case "0":
				err = writer.Write(ctx, tx, orderEvent("1", hour(1)))
			case "1":
				err = writer.Write(ctx, tx, orderEvent("10", time.Time{}), orderEvent("11", hour(1)))
			case "10":
				_, err = writer.Cancel(ctx, tx, "2")
			}
			return err
		})
		write := func(events ...outbox.Event) {
			require.NoError(t, inTransaction(w.db, func(tx *sql.Tx) error { return writer.Write(t.Context(), tx, events...) }))
		}
		write(orderEvent("4", hour(4)), orderEvent("3", hour(3)), orderEvent("2", hour(2)))
		require.Contains(t, drainFailure(t, c), "call DrainUntil")

		write(orderEvent("0", time.Time{}))
		consumertest.DrainUntil(t, c, outbox.Options{}, hour(3))
		require.Equal(t, []string{"0", "1", "10", "3"}, w.effects(""))
		consumertest.DrainUntil(t, c, outbox.Options{}, hour(4))
		require.Equal(t, []string{"0", "1", "10", "3", "11", "4"}, w.effects(""))
	})
}
