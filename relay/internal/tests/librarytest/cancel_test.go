package librarytest

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

func reminder(id string, in time.Duration) outbox.Event {
	e := order(id)
	e.NotBefore = time.Now().Add(in)
	return e
}

func (b *base) commit(t *testing.T, w *outbox.Writer, events ...outbox.Event) {
	t.Helper()
	b.inTx(t, func(ctx context.Context, tx *sql.Tx) { require.NoError(t, w.Write(ctx, tx, events...)) })
}

// cancel calls Cancel in a transaction, which must still be usable afterwards, and commits.
func (b *base) cancel(t *testing.T, w *outbox.Writer, id string) (canceled bool, err error) {
	t.Helper()
	b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
		canceled, err = w.Cancel(ctx, tx, id)
		_, unusable := tx.ExecContext(ctx, "SELECT 1")
		require.NoError(t, unusable)
	})
	return canceled, err
}

func (b *base) requireCancel(t *testing.T, w *outbox.Writer, id string, want bool) {
	t.Helper()
	canceled, err := b.cancel(t, w, id)
	require.NoError(t, err, id)
	require.Equal(t, want, canceled, id)
}

const stateTable = "CREATE TABLE outbox_events_parked_state (id INTEGER PRIMARY KEY, seq BIGINT NOT NULL)"

func TestCancel_DeletesOnlyAnUntriedEventThatIsNotDue(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		w := outbox.New(b.dialect, outbox.Options{})
		b.apply(t).commit(t, w, reminder("scheduled", time.Hour), order("plain"), reminder("due", time.Second))
		kept := []string{"plain", "due"}
		for id, set := range map[string]string{
			"failed": "status = 'FAILED'", "claimed": "status = 'SENDING'", "sent": "status = 'SENT'", "dead": "status = 'DEAD'",
			"counted": "retry_count = 1", "uncounted": "last_error = 'no such topic'",
		} {
			b.commit(t, w, reminder(id, time.Hour))
			b.exec(t, "UPDATE outbox_events SET "+set+" WHERE event_id = '"+id+"'")
			kept = append(kept, id)
		}
		for _, id := range append(kept, "missing", "", "\x00") {
			b.requireCancel(t, w, id, false)
		}
		b.requireCancel(t, w, "scheduled", true)
		b.requireCancel(t, w, "scheduled", false)
		require.Equal(t, len(kept), one[int](t, b, "SELECT COUNT(*) FROM outbox_events"))

		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			for range 2 { // The id is free again, also within one transaction.
				require.NoError(t, w.Write(ctx, tx, reminder("scheduled", time.Hour)))
				canceled, err := w.Cancel(ctx, tx, "scheduled")
				require.NoError(t, err)
				require.True(t, canceled)
			}
		})
	})
}

func TestCancel_ReadsTimesAndIDsAsTheyWereWritten(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		types, setZone := []string{"DATETIME"}, "SET time_zone = '-09:00'"
		id, idType := "BINARY(16)", outbox.UUIDBytes
		switch b.dialect {
		case outbox.Postgres:
			types, setZone, id, idType = []string{"TIMESTAMP", "TIMESTAMPTZ"}, "SET TIME ZONE 'America/Anchorage'", "UUID", outbox.UUID
		case outbox.SQLite:
			setZone = "SELECT 1"
		}
		b.SetMaxOpenConns(1)
		b.exec(t, setZone)
		for _, timeType := range types {
			for i, zone := range []*time.Location{nil, time.FixedZone("", 8*3600), time.FixedZone("", -11*3600)} {
				table := fmt.Sprint("mapped_", strings.ToLower(timeType), i)
				b.exec(t, "CREATE TABLE "+table+" (event_id "+id+", aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT, sent INT, send_at "+timeType+")")
				w := outbox.New(b.dialect, outbox.Options{Table: table, PayloadType: outbox.Text, EventIDType: idType, TimeZone: zone, Untried: "sent IS NULL OR sent = 0",
					Columns: outbox.Columns{Topic: outbox.Omit, MessageKey: outbox.Omit, Headers: outbox.Omit, NextRetryAt: "send_at"}})
				later, soon := reminder(outbox.NewID(), 10*time.Minute), order(outbox.NewID())
				soon.NotBefore = time.Now().Truncate(time.Second).Add(time.Second)
				b.commit(t, w, later, soon)
				b.requireCancel(t, w, soon.ID, false)
				b.requireCancel(t, w, "not a UUID", false)
				b.requireCancel(t, w, strings.ToUpper(later.ID), true)
			}
		}
	})
}

func TestCancel_RefusesAnEventThatCameDueWhileItWaitedForTheLock(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		w, e := outbox.New(b.apply(t).dialect, outbox.Options{}), reminder("e", 2*time.Second)
		b.commit(t, w, e)
		other, err := b.Begin()
		require.NoError(t, err)
		_, err = other.Exec("DELETE FROM outbox_events WHERE event_id = 'e'")
		require.NoError(t, err)
		time.AfterFunc(time.Until(e.NotBefore), func() { _ = other.Rollback() })
		b.requireCancel(t, w, "e", false)
		require.Equal(t, 1, one[int](t, b, "SELECT COUNT(*) FROM outbox_events"))
	})
}

func TestCancel_BlocksNeitherWritersNorMarks(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		w := outbox.New(b.dialect, outbox.Options{})
		// MariaDB locks the gap before a deleted id, which "q" keeps away from the ids that are written below.
		b.apply(t).commit(t, w, order("in flight"), order("q"), reminder("scheduled", time.Hour))
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			for _, id := range []string{"missing", "in flight", "scheduled"} {
				canceled, err := w.Cancel(ctx, tx, id)
				require.NoError(t, err)
				require.Equal(t, id == "scheduled", canceled)
			}
			b.commit(t, w, order("a"), order("missing"), order("z"), reminder("later", 2*time.Hour))
			b.exec(t, "UPDATE outbox_events SET status = 'SENT' WHERE event_id = 'in flight'")
		})
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
}

func TestCancel_NamesTheOptionThatATableLacks(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		for option, columns := range map[string]outbox.Columns{
			"Options.Columns.EventID":     {EventID: outbox.Omit, NextRetryAt: "send_at"},
			"Options.Columns.NextRetryAt": {Topic: outbox.Omit},
			"Options.Untried":             {NextRetryAt: "send_at"},
		} {
			_, err := b.cancel(t, outbox.New(b.dialect, outbox.Options{Columns: columns}), "e")
			require.ErrorIs(t, err, outbox.ErrCannotCancel)
			require.ErrorContains(t, err, option)
		}
	}, outbox.SQLite)
}

func TestCancel_ByARestrictedUserRulesOutLogOnlyModeOrFails(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		w, user := outbox.New(b.dialect, outbox.Options{}), "c"+b.name[len(b.name)-16:]
		b.apply(t).commit(t, w, reminder("e1", time.Hour), reminder("e2", time.Hour))
		params := url.Values{}
		if b.dialect == outbox.Postgres {
			params.Set("search_path", b.name)
			b.exec(t, "CREATE ROLE "+user+" LOGIN PASSWORD 'p'", "GRANT USAGE ON SCHEMA "+b.name+" TO "+user)
			t.Cleanup(func() { b.exec(t, "DROP OWNED BY "+user, "DROP ROLE "+user) })
		} else {
			b.exec(t, "CREATE USER "+user+" IDENTIFIED BY 'p'")
			t.Cleanup(func() { b.exec(t, "DROP USER "+user) })
		}
		b.exec(t, "GRANT SELECT ON outbox_events TO "+user)
		service := *b
		service.DB = b.openAs(t, url.UserPassword(user, "p"), params)
		refused := func(reason string) {
			t.Helper()
			_, err := service.cancel(t, w, "e2")
			require.ErrorIs(t, err, outbox.ErrCannotCancel)
			require.ErrorContains(t, err, reason)
			require.ErrorContains(t, err, "postrider events discard")
		}

		_, err := service.cancel(t, w, "e1")
		require.ErrorContains(t, err, "denied")
		b.exec(t, "GRANT DELETE ON outbox_events TO "+user)
		if b.dialect == outbox.Postgres {
			service.requireCancel(t, w, "e1", true)
		} else {
			refused("or on its database")
		}
		b.exec(t, stateTable, "INSERT INTO outbox_events_parked_state VALUES (1, 7), (2, 0)")
		refused("grant this user SELECT")
		b.exec(t, "GRANT SELECT ON outbox_events_parked_state TO "+user)
		refused("relay.after_send: leave")
		b.exec(t, "UPDATE outbox_events_parked_state SET seq = 0")
		service.requireCancel(t, w, "e2", true)
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
}

func TestCancel_WithPgxInEveryQueryMode(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t)
		ctx, w := t.Context(), outboxpgx.New(outbox.Options{})
		for _, mode := range []string{"cache_statement", "cache_describe", "describe_exec", "exec", "simple_protocol"} {
			conn, err := pgx.Connect(ctx, b.postgresURL(url.Values{"search_path": {b.name}, "default_query_exec_mode": {mode}}))
			require.NoError(t, err)
			require.NoError(t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return w.Write(ctx, tx, reminder("e", time.Hour)) }))
			for _, want := range []bool{true, false} {
				require.NoError(t, pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
					canceled, err := w.Cancel(ctx, tx, "e")
					require.Equal(t, want, canceled, mode)
					return err
				}))
			}
			require.NoError(t, conn.Close(ctx))
		}
		_, err := w.Cancel(ctx, nil, "e")
		require.ErrorContains(t, err, "the transaction is nil")
	}, outbox.Postgres)
}
