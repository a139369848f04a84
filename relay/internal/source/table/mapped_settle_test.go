package table

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

func TestSettle_NamesMarksThatATriggerUndoes(t *testing.T) {
	eachServer(t, []string{"postgres", "sqlite"}, func(t *testing.T, d *database) {
		d.createPlain("a", "b")
		s := d.open(uuidTable)
		events := fetch(t, s, event.Fetch{Limit: 9}).Events
		d.exec(d.pick(`CREATE FUNCTION f() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.done = NULL; RETURN NEW; END';
			CREATE TRIGGER x BEFORE UPDATE ON box FOR EACH ROW WHEN (OLD.id = 'b') EXECUTE FUNCTION f()`,
			"CREATE TRIGGER x BEFORE UPDATE ON box FOR EACH ROW SET NEW.done = IF(OLD.id = 'b', NULL, NEW.done)",
			"CREATE TRIGGER x AFTER UPDATE ON box BEGIN UPDATE box SET done = NULL WHERE id = 'b'; END"))
		lost, err := s.Settle(t.Context(), outcomes(event.StateSent, events...))
		require.Empty(t, lost)
		require.Equal(t, &event.RejectedError{Err: event.ErrNoEffect, Rows: []string{"b"}, RestWritten: true}, event.AsRejected(err))
		require.Equal(t, 1, d.count("box WHERE done IS NULL"))
	})
}

func TestSettle_NamesLockedRows(t *testing.T) {
	eachServer(t, nil, func(t *testing.T, d *database) {
		if d.Engine == outbox.SQLite {
			t.Skip("SQLite has no row locks")
		}
		d.createPlain("a", "b")
		s := d.open(uuidTable)
		tx, err := d.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.Exec("UPDATE box SET n = 99 WHERE id = 'b'")
		require.NoError(t, err)
		_, err = s.Settle(t.Context(), outcomes(event.StateSent, fetch(t, s, event.Fetch{Limit: 9}).Events...))
		require.Equal(t, &event.RejectedError{Err: event.ErrLocked, Rows: []string{"b"}}, event.AsRejected(err))
	})
}

func TestSettle_CopiesRetryStateIntoMappedColumns(t *testing.T) {
	eachServer(t, []string{"mysql", "sqlite"}, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE box (id CHAR(1) PRIMARY KEY, status VARCHAR(9), tries SMALLINT DEFAULT 0, due {time}, problem VARCHAR(12)"+
			d.pick("", " CHARACTER SET latin1", "")+", made {time} DEFAULT '2026-01-05 10:00:00'"+d.pick("", " ON UPDATE NOW(6)", "")+")",
			"INSERT INTO box (id, status, due) VALUES ('a', 'new', NULL), ('b', 'new', NULL), ('c', 'odd', NULL), ('d', 'new', '9999-01-01 00:00:00')")
		s := d.open(event.Table{AfterSend: "delete", States: event.States{New: "new", Dead: "dead"}, Columns: event.Columns{
			ID: "id", Payload: "id", Status: "status", RetryCount: "tries", NextRetryAt: "due", LastError: "problem", CreatedAt: "made"}})
		events := fetch(t, s, event.Fetch{Limit: 9}).Events
		require.Len(t, events, 2)
		settle(t, s, event.StateFailed, events[0])
		settle(t, s, event.StateDead, events[1])
		require.Equal(t, 2, d.count("box WHERE tries = 1 AND problem LIKE 'it''s%' AND made = '2026-01-05 10:00:00' AND (due > made OR status = 'dead')"))
		require.Empty(t, drain(t, s))
		unknown, err := s.CountUnknown(t.Context())
		require.NoError(t, err)
		require.EqualValues(t, 1, unknown.Value)

		d.exec("UPDATE box SET status = 'new' WHERE id = 'b'")
		require.Equal(t, []string{"b"}, drain(t, s))
		require.Equal(t, 3, d.count("box"))
	})
}
