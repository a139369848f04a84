package e2e

import (
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// recreateDatabase leaves it without tables.
func (r *rig) recreateDatabase() {
	r.t.Helper()
	require.NoError(r.t, r.db.Close())
	if r.server == onSQLite {
		for _, suffix := range []string{"", "-wal", "-shm"} {
			require.NoError(r.t, os.RemoveAll(strings.TrimPrefix(r.url, "sqlite:")+suffix))
		}
	} else {
		server, force := testdb.Open(r.t, address(r.t, r.server)), map[bool]string{true: " WITH (FORCE)"}[r.isPostgres()]
		for _, statement := range []string{"DROP DATABASE " + r.name + force, "CREATE DATABASE " + r.name} {
			_, err := server.Exec(statement)
			require.NoError(r.t, err)
		}
	}
	r.db = testdb.Open(r.t, r.url)
}

// truncate empties the outbox as a test suite does, so that the next row has the id 1 again.
func (r *rig) truncate() {
	r.t.Helper()
	switch {
	case r.isPostgres():
		r.exec("TRUNCATE outbox_events RESTART IDENTITY")
	case r.server == onSQLite:
		r.exec("DELETE FROM outbox_events; DELETE FROM sqlite_sequence")
	default:
		r.exec("TRUNCATE outbox_events")
	}
}

// publishes writes events, and requires the topic to hold those and all earlier ones, once and in order.
func (d *devRun) publishes(r *rig, want idHistory) {
	d.t.Helper()
	want.add(r.insert(3, 2))
	r.awaitCount("status <> 'SENT'", 0)
	require.EqualValues(d.t, want, idsByKey(d.recordsIn("Order-events")))
}

func TestDev_AsksNothingOnAWorkingDay(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		want := idHistory{}
		waiting := func() { want.add(r.insert(2, 2)) }
		for _, step := range []struct {
			name   string
			change func()
		}{
			{"the first migration has an outbox", func() { r.exec("CREATE TABLE alembic_version (no INTEGER)"); r.ownTable() }},
			{"events wait", waiting},
			{"tests have deleted the rows", func() { r.exec("DELETE FROM outbox_events") }},
			{"tests have truncated, and left events", func() { r.truncate(); waiting() }},
			{"a new database has seed events", func() { r.recreateDatabase(); r.ownTable(); waiting() }},
			{"a new database has other outboxes", func() { r.recreateDatabase(); r.exec("CREATE TABLE mail_outbox (no INTEGER)") }},
			{"another start has used SQLite", func() {
				d := r.startDev()
				require.Regexp(t, "the last start in this directory used .*"+filepath.Base(r.url[:strings.IndexByte(r.url+"?", '?')])+".*dev.db", d.process.stderr.String())
				d.interrupt()
				waiting()
			}},
		} {
			step.change()
			d := r.startDev("--database-url", r.url)
			d.publishes(r, want)
			d.interrupt()
			require.NotRegexp(t, "warning|paused", d.process.stderr.String())
			require.Equal(t, strings.Contains(step.name, "SQLite"), strings.Contains(d.process.stderr.String(), "the last start"), step.name)
		}
	})
}

func TestDev_OutlastsTheResetOfItsDatabase(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		d, want := r.startDev("--database-url", r.url), idHistory{}
		d.publishes(r, want)
		r.truncate()
		d.publishes(r, want)

		before := len(d.process.stderr.String())
		r.recreateDatabase()
		d.process.awaitLog("paused")
		require.EqualValues(t, want, idsByKey(d.recordsIn("Order-events")), "the broker is up")
		time.Sleep(2 * time.Second) // dev looks at the empty database several times.
		_, err := r.db.Exec("SELECT 1 FROM outbox_events")
		require.Error(t, err, "the migration comes first")
		r.ownTable()
		d.publishes(r, want)
		d.process.awaitLog("resumed")
		for line := range strings.Lines(d.process.stderr.String()[before:]) {
			require.Regexp(t, `^\d\d:\d\d:\d\d (published|paused|resumed) `, line)
		}
		require.Equal(t, 1, strings.Count(d.process.stderr.String()[before:], "paused"))

		r.recreateDatabase() // This time there is no moment to spare.
		r.ownTable()
		d.publishes(r, want)
		require.Contains(t, d.page("/events"), "OrderCreated", "the console's sign-in still holds")
		d.interrupt()
		r.startDev("--database-url", r.url).publishes(r, want)
	})
}

func TestDev_StopsIfItsDatabaseComesBackWithAnotherPublishersRows(t *testing.T) {
	onlyOn(t, []string{onMySQL, onPostgres}, func(t *testing.T, r *rig) {
		d := r.startDev("--database-url", r.url, "--yes")
		d.publishes(r, idHistory{})
		r.exec("ALTER TABLE outbox_events RENAME TO restoring")
		d.process.awaitLog("paused")
		r.table = "restoring"
		r.insert(1, 1)
		r.exec("UPDATE restoring SET status = 'SENT'")
		r.insert(1, 1)
		r.exec("ALTER TABLE restoring RENAME TO outbox_events")
		r.table = "outbox_events"
		require.Equal(t, 5, d.process.wait())
		require.Contains(t, d.process.stderr.String(), "Another publisher has sent rows")
		require.Equal(t, 1, r.count("status = 'NEW'"))
	})
}

func TestDev_PublishesNothingFromATableThatReplacesItsOwnAtOnce(t *testing.T) {
	onlyOn(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.exec("CREATE SCHEMA dump")
		r.ok("schema", "apply", "--set", "database.url="+r.url+"&search_path=dump")
		r.table = "dump.outbox_events"
		r.insert(20, 1)
		r.exec("UPDATE dump.outbox_events SET status = 'SENT' WHERE id < 18")
		r.table = "outbox_events"
		d := r.startDev("--database-url", r.url, "--yes")
		d.publishes(r, idHistory{}) // The relay now polls more often than dev looks at the table.
		r.exec("DROP SCHEMA public CASCADE; ALTER SCHEMA dump RENAME TO public")
		require.Equal(t, 5, d.process.wait())
		require.Equal(t, 3, r.count("status = 'NEW'"))
	})
}

func TestDev_KnowsItsDatabaseUnderEachLoopbackName(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		want := idHistory{}
		for _, url := range []string{r.url, strings.Replace(r.url, "127.0.0.1", "localhost", 1)} {
			d := r.startDev("--database-url", url)
			d.publishes(r, want)
			d.interrupt()
		}
	})
}

func TestDev_CreatesItsOwnFileAgain(t *testing.T) {
	t.Parallel()
	d, want := newRig(t, onSQLite).startDev(), idHistory{}
	d.publishes(d.rig, want)
	require.NoError(t, d.db.Close())
	require.NoError(t, os.Remove(filepath.Join(d.dir, ".postrider/dev.db")))
	d.process.awaitLog("resumed")
	d.db = testdb.Open(t, d.at.Database)
	d.publishes(d.rig, want)
}

func TestDev_ExitsOnceItsDirectoryIsDeleted(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"own file", "--database-url", "--no-relay"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			args := map[string][]string{"--database-url": {mode, r.url}, "--no-relay": {mode}}[mode]
			d := r.startDev(args...)
			require.NoError(t, os.RemoveAll(filepath.Join(r.dir, ".postrider")))
			require.Equal(t, 4, d.process.wait())
			require.Contains(t, d.process.stderr.String(), "was deleted while postrider dev was running")
			require.NotRegexp(t, "warning|paused", d.process.stderr.String())
			require.NoDirExists(t, filepath.Join(r.dir, ".postrider"))
			r.startDev(args...)
		})
	}
}

func TestDev_RefusesATopicThatDiffersOnlyByCase(t *testing.T) {
	t.Parallel()
	d, want := newRig(t, onSQLite).startDev(), idHistory{}
	d.publishes(d.rig, want)
	d.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('lower', 'order', 'x', 'T', '{}')")
	d.process.awaitLog("refused +the topic order-events, because Order-events exists")
	d.awaitCount("status = 'DEAD'", 1)
	require.EqualValues(t, want, idsByKey(d.recordsIn("Order-events")))
	require.NoDirExists(t, filepath.Join(d.dir, ".postrider/kafka/partitions/order-events-0"))
}

func TestDev_LogsAsJSONOnlyOnRequest(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.set("log.level", "info")
	d := r.startDev()
	d.interrupt()
	require.Regexp(t, `(?m)^\d\d:\d\d:\d\d info +postrider starting \(`, d.process.stderr.String())
	require.NotContains(t, d.process.stderr.String(), "{")
	r.set("log.format", "json")
	r.startDev().process.awaitLog(`"msg":"postrider starting"`)
}

func TestDev_AsksAboutATableWhoseCounterItCannotRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.exec("CREATE ROLE " + r.name + " LOGIN PASSWORD 'p'; GRANT ALL ON ALL TABLES IN SCHEMA public TO " + r.name)
	t.Cleanup(func() { r.exec("DROP OWNED BY " + r.name + "; DROP ROLE " + r.name) })
	limited := r.urlWith(func(u *url.URL) { u.User = url.UserPassword(r.name, "p") })
	require.Contains(t, r.refusedDev(2, "--database-url", limited), "may have held events")
	r.exec("GRANT SELECT ON ALL SEQUENCES IN SCHEMA public TO " + r.name + "; REVOKE ALL ON outbox_cursor FROM " + r.name)
	require.Contains(t, r.refusedDev(2, "--database-url", limited), "outbox_cursor cannot be read")
}
