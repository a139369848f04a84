package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

var mariadb = server{"mariadb", outbox.MariaDB, "POSTRIDER_TEST_MARIADB"}

func onAll(t *testing.T, test func(*testing.T, server)) {
	onEach(t, test)
	t.Run(mariadb.name, func(t *testing.T) { t.Parallel(); test(t, mariadb) })
}

// backUp copies the service's tables, and returns the function that puts the copies back.
func (w *world) backUp() (restore func()) {
	tables := []string{"effects", "inbox_events", "inbox_parked", "inbox_watermarks"}
	for _, table := range tables {
		w.exec("CREATE TABLE old_" + table + " AS SELECT * FROM " + table)
	}
	return func() {
		require.NoError(w.t, inTransaction(w.db, func(tx *sql.Tx) (err error) {
			for _, table := range tables {
				_, deleteErr := tx.Exec("DELETE FROM " + table)
				_, insertErr := tx.Exec("INSERT INTO " + table + " SELECT * FROM old_" + table)
				err = errors.Join(err, deleteErr, insertErr)
			}
			return err
		}))
	}
}

func (w *world) consumeTo(from, end int) {
	w.t.Helper()
	w.produce(w.events(0, from, end-from, "a")...)
	w.await("the offset", func() bool { return w.committed(w.topic, 0) == int64(end) })
}

func TestPositions_ARestoredDatabaseCatchesUp(t *testing.T) {
	t.Parallel()
	onAll(t, func(t *testing.T, s server) {
		w := whole(t, s, 1)
		r := w.start(nil)
		w.consumeTo(0, 3)
		restore := w.backUp()
		w.consumeTo(3, 6)
		require.Empty(t, w.lines("ahead of this database"))
		restore()
		w.awaitEffects(6)
		w.consumeTo(6, 7)
		require.NoError(t, r.end())
		restore()
		w.produce(w.events(0, 7, 2, "a")...)
		w.start(nil)
		w.awaitEffects(9)
		require.Equal(t, numbers(9), w.effects(""))
		require.Len(t, w.lines("ahead of this database", "position=3"), 2)
	})
}

func TestPositions_AreSavedWithAutocommitOff(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[1], 1)
	config, err := mysql.ParseDSN(w.dsn)
	require.NoError(t, err)
	config.Params = map[string]string{"autocommit": "0"}
	db := servers[1].connect(t, config.FormatDSN())
	t.Cleanup(func() { _ = db.Close() })
	w.start(func(o *consumer.Options) { o.DB = db })
	w.consumeTo(0, 3)
	require.Equal(t, 3, w.count("SELECT version FROM inbox_watermarks WHERE record_key <> 'since'"))
}

// A restart that forgot them would retry the event for ever in a database that keeps dropping its connections.
func TestPositions_AnOutageKeepsAnEventsAttempts(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	door := w.behindADoor()
	w.produce(w.event(0, "bad", "a", "0"), w.event(0, "good", "b", "1"))
	var attempts atomic.Int32
	r := w.start(func(o *consumer.Options) {
		o.DB, o.OnFailure = door.db, consumer.Hold
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if e.ID == "good" {
				return w.apply(ctx, tx, e)
			} else if attempts.Swap(int32(e.Attempt)) > int32(e.Attempt) {
				t.Error("the count has begun again")
			}
			return errors.New("no")
		}
	})
	w.await("some attempts", func() bool { return attempts.Load() > 3 && len(w.effects("")) == 1 })
	door.shut.Store(true)
	w.awaitUnready(r, "positions")
	w.awaitMetadata(0, `"id":"bad"`)
	w.exec("DELETE FROM effects", "DELETE FROM inbox_events") // A failover has lost the other event.
	before := attempts.Load()
	door.shut.Store(false)
	w.awaitEffects(1)
	w.await("further attempts", func() bool { return attempts.Load() > before+1 })
}

func TestPositions_AnOutageIsReportedForEventsThatArriveDuringIt(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	door := w.behindADoor()
	r := w.start(func(o *consumer.Options) { o.DB = door.db })
	w.consumeTo(0, 1)
	door.shut.Store(true)
	w.awaitUnready(r, "positions")
	w.produce(w.events(0, 1, 1, "a")...)
	require.Contains(t, w.awaitMetadata(0, `"kind":"database"`), `"position":1,`)
}

func TestPositions_AMissingTableStopsRunUnlessLossesAreAccepted(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.exec("DROP TABLE inbox_watermarks")
	r := w.start(nil)
	w.awaitStop(r)
	require.ErrorContains(t, r.err, "postrider schema apply --only inbox")
	w.start(func(o *consumer.Options) { o.OffsetLost = consumer.ContinueOnLoss })
	w.consumeTo(0, 2)
	require.Equal(t, "postrider dead-letter-topic=g.dead", w.metadata(0))
}

func TestPositions_AMissingGrantStopsRunWithTheStatement(t *testing.T) {
	t.Parallel()
	onAll(t, func(t *testing.T, s server) {
		w, user := mixed(t, s, 1), "u"+outbox.NewID()[24:]
		var dsn string
		if s.dialect == outbox.Postgres {
			var schema string
			require.NoError(t, w.db.QueryRow("SELECT current_schema()").Scan(&schema))
			w.exec("CREATE ROLE "+user+" LOGIN PASSWORD 'test'", "GRANT USAGE ON SCHEMA "+schema+" TO "+user, "GRANT ALL ON effects_n_seq TO "+user)
			t.Cleanup(func() { w.exec("DROP OWNED BY "+user, "DROP ROLE "+user) })
			u, _ := url.Parse(w.dsn)
			u.User = url.UserPassword(user, "test")
			dsn = u.String()
		} else {
			w.exec("CREATE USER " + user)
			t.Cleanup(func() { w.exec("DROP USER " + user) })
			config, _ := mysql.ParseDSN(w.dsn)
			config.User, config.Passwd = user, ""
			dsn = config.FormatDSN()
		}
		for _, table := range []string{"effects", "inbox_events", "inbox_horizon", "inbox_parked"} {
			w.exec(fmt.Sprintf("GRANT ALL ON %s TO %s", table, user))
		}
		w.exec("GRANT SELECT, INSERT ON inbox_watermarks TO " + user)
		db := s.connect(t, dsn)
		t.Cleanup(func() { _ = db.Close() })
		r := w.start(func(o *consumer.Options) { o.DB = db })
		w.awaitStop(r)
		_, grant, found := strings.Cut(r.err.Error(), "if a grant is missing, run ")
		require.True(t, found, r.err)
		w.exec(grant)
		w.start(func(o *consumer.Options) { o.DB = db })
		w.consumeTo(0, 2)
	})
}
