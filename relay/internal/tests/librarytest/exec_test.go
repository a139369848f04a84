package librarytest

import (
	"database/sql"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
)

// TestWriter_Exec_StatementAndEvents: the result is the statement's, the events are in the table, and both are gone
// after a rollback.
func TestWriter_Exec_StatementAndEvents(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t).exec(t, "CREATE TABLE accounts (id INT PRIMARY KEY, orders INT)", "INSERT INTO accounts VALUES (1, 0), (2, 0), (3, 0)")
		w := outbox.New(b.dialect, outbox.Options{})
		update := "\n update accounts SET orders = orders + $1 WHERE id > $2"
		if b.dialect != outbox.Postgres {
			update = "\n update accounts SET orders = orders + ? WHERE id > ?"
		}
		sell := func(t *testing.T, query string, events ...outbox.Event) *sql.Tx {
			tx, err := b.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			result, err := w.Exec(t.Context(), tx, events, query, 1, 1)
			require.NoError(t, err)
			changed, err := result.RowsAffected()
			require.NoError(t, err)
			require.EqualValues(t, 2, changed)
			return tx
		}
		require.NoError(t, sell(t, update, order("e-1")).Commit())
		require.NoError(t, sell(t, update, order("e-2"), order("e-3")).Commit())
		require.NoError(t, sell(t, update).Commit())
		require.NoError(t, sell(t, "/* a comment */"+update, order("e-4")).Commit())
		require.NoError(t, sell(t, update, order("e-5")).Rollback())
		require.Equal(t, 8, one[int](t, b, "SELECT sum(orders) FROM accounts"))
		require.Equal(t, 4, one[int](t, b, "SELECT count(*) FROM outbox_events"))
	})
}

// TestWriter_Exec_TellsErrorsApart: a duplicate of the business is not one of the events.
func TestWriter_Exec_TellsErrorsApart(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t).exec(t, "CREATE TABLE orders (id VARCHAR(20) PRIMARY KEY)")
		w := outbox.New(b.dialect, outbox.Options{})
		place := func(no, event string) error {
			tx, err := b.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			defer func() { _ = tx.Rollback() }()
			if _, err := w.Exec(t.Context(), tx, []outbox.Event{order(event)}, "INSERT INTO orders VALUES ('"+no+"')"); err != nil {
				return err
			}
			return tx.Commit()
		}
		require.NoError(t, place("o-1", "e-1"))
		err := place("o-1", "e-2")
		require.Error(t, err)
		require.NotErrorIs(t, err, outbox.ErrDuplicateEvent)
		require.ErrorIs(t, place("o-2", "e-1"), outbox.ErrDuplicateEvent)
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM orders"))
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM outbox_events"))
	})
}

// TestWriter_Exec_IsNoRoundTrip: with an event the statement takes as long as without.
func TestWriter_Exec_IsNoRoundTrip(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		through, p := b.apply(t).counted(t)
		tx, err := through.open(t, url.Values{"search_path": {b.name}}).BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		w := outbox.New(b.dialect, outbox.Options{})
		sell := func() error {
			_, err := w.Exec(t.Context(), tx, []outbox.Event{order(""), order("")}, "SELECT $1::int", 1)
			return err
		}
		require.NoError(t, sell())
		require.Equal(t, 1, p.took(t, sell))
	}, outbox.Postgres)
}
