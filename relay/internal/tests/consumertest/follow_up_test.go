package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

func payout(payload string) outbox.Event {
	return outbox.Event{AggregateType: "Account", AggregateID: "42", Type: "Paid", Payload: []byte(payload)}
}

// derived returns the ids of the first payouts that an event causes.
func derived(cause string, n int) (ids []string) {
	c := &followup.Cause{Group: "g", ID: cause}
	for range n {
		ids = append(ids, c.NextID("Paid", "Account", "42"))
	}
	return ids
}

// handleAgain applies the event "cause" to an inbox that has forgotten it, as after a rewind.
func (w *world) handleAgain(handler consumer.Handler, changes ...func(*consumer.Options)) error {
	w.exec("DELETE FROM inbox_events")
	return consumertest.Deliver(w.t, consumer.New(w.options(func(o *consumer.Options) {
		o.Handler = handler
		for _, change := range changes {
			change(o)
		}
	})), orderEvent("cause", time.Time{}))
}

func (w *world) texts(query string) (values []string) {
	rows, err := w.db.Query(query)
	require.NoError(w.t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		require.NoError(w.t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(w.t, rows.Err())
	return values
}

func (w *world) outboxIDs() []string {
	return w.texts("SELECT event_id FROM outbox_events ORDER BY id")
}

func writes(writer *outbox.Writer, events ...outbox.Event) consumer.Handler {
	return func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error { return writer.Write(ctx, tx, events...) }
}

func TestFollowUps_AreWrittenOnceHoweverOftenTheirCauseIsHandled(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, w *world) {
		writer, ids := w.createOutbox(), derived("cause", 4)
		tombstone := payout("")
		tombstone.Payload = nil
		require.NoError(t, w.handleAgain(writes(writer, payout(`{"a":1}`))))
		for range 2 {
			require.NoError(t, w.handleAgain(writes(writer, payout(`{"a": 1.0}`), payout(""), tombstone)))
			require.Equal(t, ids[:3], w.outboxIDs())
		}

		var scheduled string
		schedule := func(payload string) consumer.Handler {
			return func(ctx context.Context, tx *sql.Tx, _ consumer.Event) (err error) {
				e := payout(payload)
				e.NotBefore = time.Now().Add(time.Hour)
				scheduled, err = writer.Schedule(ctx, struct{ *sql.Tx }{tx}, e) // sqlx wraps it so.
				return err
			}
		}
		require.NoError(t, w.handleAgain(schedule(`{"a":1}`)))
		require.Equal(t, ids[0], scheduled)
		require.NoError(t, w.handleAgain(schedule(`{"a":2}`)))
		require.NotContains(t, ids, scheduled)
		require.Equal(t, append(ids[:3:3], scheduled), w.outboxIDs())

		require.NoError(t, w.handleAgain(func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error {
			_, err := writer.Exec(ctx, tx, []outbox.Event{payout(`{"a":1}`)}, "DELETE FROM effects")
			return err
		}))
		chosen := payout("x")
		chosen.ID = scheduled
		require.ErrorIs(t, w.handleAgain(writes(writer, payout(`{"a":1}`), chosen)), outbox.ErrDuplicateEvent)
		require.Len(t, w.outboxIDs(), 4)
	}
	onAll(t, func(t *testing.T, s server) { test(t, mixed(t, s, 1)) })
	t.Run("sqlite", func(t *testing.T) { t.Parallel(); test(t, small(t, 1)) })
}

func TestFollowUps_OfAPgxHandlerAreDerivedForEachEventOfABatch(t *testing.T) {
	t.Parallel()
	w, writer := mixed(t, servers[0], 1), outboxpgx.New(outbox.Options{})
	w.createOutbox()
	w.produce(w.events(0, 0, 2, "a")...)
	for range 2 {
		r := w.startOnPool(w.pool(""), func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
			_, err := writer.Schedule(ctx, tx, payout("1"))
			return errors.Join(err, pgx.BeginFunc(ctx, tx, func(nested pgx.Tx) error { return writer.Write(ctx, nested, payout("2")) }))
		}, func(o *consumer.Options) { o.Batch = 10 })
		w.await("the end", func() bool { return w.committed(w.topic, 0) == 2 })
		require.NoError(t, r.end())
		require.Equal(t, append(derived("e-0-0", 2), derived("e-0-1", 2)...), w.outboxIDs())
		w.exec("DELETE FROM inbox_events")
		w.rewind(w.topic, 0, 0)
	}
}

func TestFollowUps_KeepRandomIDsWhereTheCauseDoesNotDecide(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	writer := w.createOutbox()
	write := writes(writer, payout("1"))
	for name, change := range map[string]func(*consumer.Options){
		"another transaction": func(o *consumer.Options) {
			o.Handler = func(ctx context.Context, _ *sql.Tx, e consumer.Event) error {
				return inTransaction(w.db, func(tx *sql.Tx) error { return write(ctx, tx, e) })
			}
		},
		"a batch handler": func(o *consumer.Options) {
			o.Handler, o.BatchHandler = nil, func(ctx context.Context, tx *sql.Tx, e []consumer.Event) error { return write(ctx, tx, e[0]) }
		},
		"an id from the position": func(o *consumer.Options) { o.ID = inbox.IDSource{Headers: []string{}, Missing: inbox.IDFromPosition} },
		"a watermark":             func(o *consumer.Options) { o.Fence = inbox.NewWatermark(w.dialect, "g", inbox.WatermarkOptions{}) },
	} {
		w.exec("DELETE FROM outbox_events")
		require.NoError(t, w.handleAgain(write, change), name)
		require.EqualValues(t, '7', w.outboxIDs()[0][14], name) // One that is derived from this cause has version 8.
	}
	w.exec("DELETE FROM outbox_events")
	require.NoError(t, w.handleAgain(write, func(o *consumer.Options) { o.ID.Missing = inbox.IDFromPosition }))
	require.Equal(t, derived("cause", 1), w.outboxIDs())
}

func TestFollowUps_InAMappedTableHideNoOtherConstraint(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "simple_protocol", "pq"} {
		w := mixed(t, servers[0], 1)
		w.exec("CREATE TABLE message (id UUID PRIMARY KEY, no TEXT UNIQUE, body JSONB)")
		options := outbox.Options{Table: "message", EventIDType: outbox.UUID, PayloadType: outbox.JSONB, Columns: outbox.Columns{
			EventID: "id", AggregateID: "no", Payload: "body",
			EventType: outbox.Omit, AggregateType: outbox.Omit, Topic: outbox.Omit, MessageKey: outbox.Omit, Headers: outbox.Omit,
		}}
		e := outbox.Event{AggregateID: "42", Payload: []byte(`{"b":1e2,"a":1}`)}
		db, handler := w.reopen("postgres", ""), writes(outbox.New(w.dialect, options), e)
		if mode != "pq" {
			db = servers[0].connect(t, w.dsn+"&default_query_exec_mode="+mode)
			t.Cleanup(func() { _ = db.Close() })
			handler = consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, _ consumer.Event) error {
				return outboxpgx.New(options).Write(ctx, tx, e)
			})
		}
		use := func(o *consumer.Options) { o.DB = db }
		require.NoError(t, w.handleAgain(handler, use))
		require.NoError(t, w.handleAgain(handler, use))
		w.exec("UPDATE message SET id = gen_random_uuid()")
		require.ErrorContains(t, w.handleAgain(handler, use), "message_no_key")
	}
}

func TestFollowUps_NeedOnlyINSERTWhileNothingRepeats(t *testing.T) {
	t.Parallel()
	w, user := mixed(t, servers[0], 1), "u"+outbox.NewID()[24:]
	writer := w.createOutbox()
	w.exec("CREATE ROLE "+user+" LOGIN PASSWORD 'test'", fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s", w.texts("SELECT current_schema()")[0], user),
		"GRANT ALL ON inbox_events, inbox_horizon, inbox_parked TO "+user, "GRANT INSERT ON outbox_events TO "+user)
	t.Cleanup(func() { w.exec("DROP OWNED BY "+user, "DROP ROLE "+user) })
	u, _ := url.Parse(w.dsn)
	u.User = url.UserPassword(user, "test")
	db := servers[0].connect(t, u.String())
	t.Cleanup(func() { _ = db.Close() })
	require.NoError(t, w.handleAgain(func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error {
		return errors.Join(writer.Write(ctx, tx, payout("1")), writer.Write(ctx, tx, payout("2"), payout("3")))
	}, func(o *consumer.Options) { o.DB = db }))
	require.Equal(t, derived("cause", 3), w.outboxIDs())
}
