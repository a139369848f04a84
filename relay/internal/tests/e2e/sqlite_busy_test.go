package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func TestSQLite_BeginImmediateAvoidsBusyErrors(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.exec("PRAGMA journal_mode = WAL")
	open := func(options string) *sql.DB {
		db, err := sql.Open("sqlite", "file:"+filepath.Join(r.dir, "outbox.db")+options)
		require.NoError(t, err)
		t.Cleanup(func() { _ = db.Close() })
		return db
	}
	beginAndRead := func(db *sql.DB) *sql.Tx {
		tx, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT count(*) FROM outbox_events").Scan(new(int)))
		return tx
	}
	writer, box := outbox.New(outbox.SQLite, outbox.Options{}), inbox.New(outbox.SQLite, "g", inbox.Options{})
	event := outbox.Event{AggregateType: "Order", AggregateID: "k", Type: "Created", Payload: []byte("{}")}
	write := func(tx *sql.Tx, id int) []error {
		_, once := box.Once(t.Context(), tx, fmt.Sprint(id), func(context.Context) error { return nil })
		_, exec := writer.Exec(t.Context(), tx, []outbox.Event{event}, "DELETE FROM inbox_parked")
		return []error{once, exec, writer.Write(t.Context(), tx, event)}
	}

	tx := beginAndRead(open("?_pragma=busy_timeout(10000)"))
	r.insert(1, 1)
	for _, err := range write(tx, 0) {
		require.ErrorContains(t, err, "BEGIN IMMEDIATE (_txlock=immediate")
	}
	require.NoError(t, tx.Rollback())

	page, err := os.ReadFile("../../../../docs/write/order.md")
	require.NoError(t, err)
	db := open(string(regexp.MustCompile("\\?_txlock=[^`]+").Find(page)))
	r.start("run")
	r.awaitCount("status = 'SENT'", 1)
	written := 0
	for ; written < 200 || r.count("status = 'SENT'") < 200; written++ {
		tx := beginAndRead(db)
		require.Equal(t, []error{nil, nil, nil}, write(tx, written))
		require.NoError(t, tx.Commit())
	}
	r.awaitCount("status = 'SENT'", 1+2*written)
}
