package consumertest

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_ARefusedCommitIsTheEvents holds that an event whose transaction the database refuses at its end, and nobody
// before, costs itself alone: it goes to the dead letters, and the partition goes on.
func TestConsumer_ARefusedCommitIsTheEvents(t *testing.T) {
	t.Parallel()
	for name, batch := range map[string]int{"one": 1, "batches": 100} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			_, err := w.db.Exec(accountsTable)
			require.NoError(t, err)
			w.produce(w.events(0, 0, 10, "a", "b", "c", "d", "e")...)
			w.start(func(o *consumer.Options) {
				o.Batch, o.OnFailure = batch, consumer.Skip
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					switch e.ID {
					case "e-0-3":
						_, _ = tx.ExecContext(ctx, "INSERT INTO nowhere VALUES (1)")
						return nil
					case "e-0-6":
						_, err := tx.ExecContext(ctx, "INSERT INTO accounts VALUES (1, 2)")
						return err
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.await("end", func() bool { return w.committed(w.topic, 0) == 10 })
			require.Len(t, w.effects(""), 8)
			reasons := map[string]string{} // by offset: letters of different keys come in any order
			for _, letter := range w.read("g.dead") {
				reasons[header(letter, consumer.HeaderOffset)] = header(letter, consumer.HeaderReason)
			}
			require.Len(t, reasons, 2)
			require.Contains(t, reasons["3"], "a statement failed and the handler did not return its error")
			require.Contains(t, reasons["6"], "SQLSTATE 23503, constraint accounts_owner_fkey")
		})
	}
}

// TestConsumer_AHandlerThatEndsItsTransaction holds that what a handler does to its transaction against the rules is the
// event's failure and not the database's trouble, and that an event which was committed that way is in effect once.
func TestConsumer_AHandlerThatEndsItsTransaction(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 100} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 10, "a", "b", "c", "d", "e")...)
		r := w.start(func(o *consumer.Options) {
			o.Batch, o.OnFailure = batch, consumer.Skip
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if e.ID == "e-0-3" {
					return tx.Rollback()
				}
				if e.ID == "e-0-6" {
					_ = tx.Rollback()
				}
				if err := w.apply(ctx, tx, e); err != nil || e.ID != "e-0-8" {
					return err
				}
				return tx.Commit()
			}
		})
		w.await("end", func() bool { return w.committed(w.topic, 0) == 10 })
		require.ElementsMatch(t, []string{"0", "1", "2", "4", "5", "7", "8", "9"}, w.effects(""))
		require.Len(t, w.read("g.dead"), 2)
		require.NoError(t, r.Ready())
	}
}

func TestConsumer_DoesNotDependOnWhatAHandlerSetsForItsTransaction(t *testing.T) {
	t.Parallel()
	for name, batch := range map[string]int{"one": 1, "batches": 100} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.produce(w.events(0, 0, 10, "a", "b")...)
			w.start(func(o *consumer.Options) {
				o.Batch = batch
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if _, err := tx.ExecContext(ctx, "RESET ROLE; SET LOCAL search_path TO DEFAULT"); err != nil {
						return err
					}
					if err := w.apply(ctx, tx, e); err != nil {
						return err
					}
					_, err := tx.ExecContext(ctx, "SET LOCAL search_path TO tenant; SET LOCAL ROLE pg_monitor")
					return err
				}
			})
			w.await("end", func() bool { return w.committed(w.topic, 0) == 10 })
			require.Len(t, w.effects(""), 10)
		})
	}
}
