package e2e

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
)

func (s scheduler) writer() *outbox.Writer {
	o := s.options
	if o.Columns.EventType == outbox.Omit { // It is one of the tests' own tables, and some have no last_error.
		o.Untried = "status = 'NEW'"
		if strings.Contains(s.t.Name(), "shared_status") {
			o.Untried += " AND retry_count = 0 AND last_error IS NULL"
		}
	}
	return outbox.New(outbox.Dialect(s.server), o)
}

func (s scheduler) writeKey(key, id string, notBefore time.Time) {
	s.t.Helper()
	e := outbox.Event{ID: id, AggregateType: "Order", AggregateID: key, Type: "T", Payload: []byte("{}"), NotBefore: notBefore}
	if s.options.Required.Topic {
		e.Topic = s.name
	}
	tx, err := s.db.Begin()
	require.NoError(s.t, err)
	require.NoError(s.t, s.writer().Write(s.t.Context(), tx, e))
	require.NoError(s.t, tx.Commit())
	if s.options.Required.Topic && !notBefore.IsZero() { // In article-mysql, a short delay looks like a failure.
		s.exec("UPDATE outbox_event SET created_at = created_at - INTERVAL 1 MINUTE, updated_at = created_at WHERE event_id = ?", id)
	}
}

// cancel leaves the transaction open.
func (s scheduler) cancel(id string) (tx *sql.Tx, canceled bool, err error) {
	s.t.Helper()
	tx, err = s.db.Begin()
	require.NoError(s.t, err)
	s.t.Cleanup(func() { _ = tx.Rollback() })
	canceled, err = s.writer().Cancel(s.t.Context(), tx, id)
	return tx, canceled, err
}

// cancelJustInTime schedules an event whose id is its key, and cancels it in an open transaction. On a busy machine it
// starts again with more time.
func (s scheduler) cancelJustInTime() (tx *sql.Tx, key string, due time.Time) {
	for delay := 3 * time.Second; ; delay *= 2 {
		require.Less(s.t, delay, waitLimit, "the event cannot be canceled")
		key, due = fmt.Sprint("in-", delay), time.Now().Add(delay).Truncate(time.Second)
		s.writeKey(key, key, due)
		tx, canceled, err := s.cancel(key)
		require.NoError(s.t, err)
		if canceled {
			return tx, key, due
		}
		require.NoError(s.t, tx.Rollback())
	}
}

// cancelAcrossTheDueTime ends the transaction only after a running relay has had the chance to publish the event.
func (s scheduler) cancelAcrossTheDueTime(commit bool) {
	if s.logOnly() {
		s.t.Skip("see TestCancel_BeforeTheDueTime")
	}
	relay := s.start("run")
	s.writeKey("other", "first", time.Time{})
	s.await("the relay", func() bool { return len(s.published()["other"]) == 1 })
	tx, key, due := s.cancelJustInTime()
	if s.server == onSQLite {
		// SQLite may give the replacement the same row id, which must not pass for the canceled event.
		again := outbox.Event{ID: key, AggregateType: "Order", AggregateID: key, Type: "T", NotBefore: due.Add(time.Hour)}
		require.NoError(s.t, s.writer().Write(s.t.Context(), tx, again))
		due = due.Add(1500 * time.Millisecond) // No other event can be written to show that the relay has read the row.
	}
	s.await("the due time", func() bool { return time.Now().After(due) })
	if s.server != onSQLite {
		s.writeKey(key, "later", time.Time{})
		s.writeKey("other", "second", time.Time{})
		s.await("another key to continue", func() bool { return len(s.published()["other"]) == 2 })
		require.Empty(s.t, s.published()[key])
		relay.awaitLog("later events of its key wait")
	}
	require.Empty(s.t, s.published()[key])

	want, end := []string{key, "later", "last"}, tx.Rollback
	if commit {
		want, end = want[1:], tx.Commit
	}
	require.NoError(s.t, end())
	if s.server == onSQLite {
		s.writeKey(key, "later", time.Time{})
	}
	s.writeKey(key, "last", time.Time{})
	s.await("the key to continue", func() bool { return len(s.published()[key]) >= len(want) })
	require.Zero(s.t, relay.stop())
	s.drain()
	require.Equal(s.t, want, s.published()[key])
}

func TestCancel_CommittedAfterTheDueTimeIsNeverPublished(t *testing.T) {
	eachScheduler(t, "own", func(_ *testing.T, s scheduler) { s.cancelAcrossTheDueTime(true) })
}

func TestCancel_RolledBackAfterTheDueTimeIsPublishedInOrder(t *testing.T) {
	eachScheduler(t, "", func(_ *testing.T, s scheduler) { s.cancelAcrossTheDueTime(false) })
}

func TestCancel_HoldsInEverySetup(t *testing.T) {
	t.Parallel()
	own := func(key, value string) func(*rig) outbox.Options {
		return func(r *rig) outbox.Options {
			if r.server == onSQLite && value == "tail" {
				r.t.Skip("SQLite has no change log")
			}
			r.ownTable()
			r.set(key, value)
			return outbox.Options{}
		}
	}
	for name, create := range map[string]func(*rig) outbox.Options{
		"single": own("relay.claim", "single"),
		"rows":   own("relay.claim", "rows"),
		"tail":   own("relay.source", "tail"),
		"no creation time": func(r *rig) outbox.Options {
			options := r.scheduleTable(legacyState)
			r.set("outbox.columns.created_at", "-")
			return options
		},
		"column privileges": func(r *rig) outbox.Options {
			options := r.scheduleTable(legacyState)
			r.restrictTo("SELECT, UPDATE (status, retry_count, next_retry_at)")
			return options
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var always []string
			if name == "column privileges" {
				always = []string{onPostgres}
			}
			eachDatabase(t, always, func(_ *testing.T, r *rig) {
				r.set("relay.lanes", "2")
				scheduler{logOps{r}, create(r)}.cancelAcrossTheDueTime(true)
			})
		})
	}
}

func TestCancel_BeforeTheDueTime(t *testing.T) {
	eachScheduler(t, "", func(t *testing.T, s scheduler) {
		for _, id := range []string{"committed", "rolled-back"} {
			s.writeKey("k0", id, time.Now().Add(time.Hour))
		}
		s.drain()
		if s.logOnly() {
			tx, _, err := s.cancel("committed")
			require.ErrorIs(t, err, outbox.ErrCannotCancel)
			require.ErrorContains(t, err, "postrider events discard")
			require.NoError(t, tx.Commit())
			s.ok("mode", "apply", "--yes", withMarks)
			s.set("relay.after_send", "mark")
		}
		for id, end := range map[string]func(*sql.Tx) error{"committed": (*sql.Tx).Commit, "rolled-back": (*sql.Tx).Rollback} {
			tx, canceled, err := s.cancel(id)
			require.NoError(t, err)
			require.True(t, canceled)
			require.NoError(t, end(tx))
		}
		require.Contains(t, s.ok("events", "retry", "--status=SCHEDULED", "--yes"), "1 retried")
		s.await("the event", func() bool { s.drain(); return len(s.published()["k0"]) > 0 })
		require.Equal(t, []string{"rolled-back"}, s.published()["k0"])
	})
}

func TestCancel_RefusesAnEventThatHasFailed(t *testing.T) {
	eachScheduler(t, "", func(t *testing.T, s scheduler) {
		if s.logOnly() {
			t.Skip("see TestCancel_BeforeTheDueTime")
		}
		s.set("topic", s.name+"-missing")
		s.writeKey("k0", "failed", time.Time{})
		if s.options.Required.Topic {
			s.exec("UPDATE outbox_event SET topic = CONCAT(topic, '-missing')")
		}
		relay := s.start("run")
		s.await("the failure", func() bool { return strings.Contains(s.ok("events", "list", "--status=FAILED"), "failed") })
		require.Zero(t, relay.stop())
		later := "CURRENT_TIMESTAMP + INTERVAL '30' SECOND" // The delay grows to this while the topic is missing.
		if s.server == onSQLite {
			later = "strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '+30 seconds')"
		} else if s.options.Required.Topic {
			later = "updated_at + INTERVAL 30 SECOND"
		}
		s.exec("UPDATE " + s.table + " SET next_retry_at = " + later)
		_, canceled, err := s.cancel("failed")
		require.NoError(t, err)
		require.False(t, canceled)
	})
}

func TestCancel_RelayThatMayNotLockRowsWarnsAndPublishes(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, " + legacyEvent + ", next_retry_at DATETIME")
		r.set("relay.after_send", "delete")
		r.restrictTo("SELECT, DELETE")
		if !r.isPostgres() && r.server != onSQLite { // Earlier releases need this there too.
			r.exec("GRANT UPDATE (next_retry_at) ON outbox_events TO " + r.name + "@'127.0.0.1'")
		}
		r.exec("INSERT INTO outbox_events (event_id, payload, next_retry_at) VALUES ('e', '{}', '2020-01-01 00:00:00')")
		require.Equal(t, r.isPostgres(), strings.Contains(r.drainLog(), "may not lock its rows"))
		require.Equal(t, []string{"e"}, r.published()["k"])
	})
}
