package e2e

import (
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestDev_TakesNoServerFromVariablesOrAFile(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(2, 1)
	file := r.saveFile("production.yaml", `database: {url: "`+r.url+`", password: "${env:NOT_SET_HERE}"}
kafka.bootstrap.servers: `+r.brokers+`
kafka_properties_file: /missing/client.properties
outbox: {name: shop, cascade: allow}
relay: {after_send: delete, source: tail}
retention.sent: 1s
http: {listen: "0.0.0.0:1", auth: {operator_token_file: /missing/token}}
record.profile: cloudevents-binary
routes: [{match: {aggregate_type: Order}, topic: routed}]
protect.rules: [{event_type: "*", drop: [$.n]}]
`)
	r.set("config", file)
	r.set("database.password", "production's")
	d := r.startDev()
	require.Equal(t, idHistory(d.insert(1, 1)), d.orders())
	require.Regexp(t, `(?s)ignores POSTRIDER_CONFIG.*ignores these variables: POSTRIDER_DATABASE_PASSWORD, POSTRIDER_DATABASE_URL, `, d.process.stderr.String())
	listed, notice, _ := r.run("events", "list", "-c", d.at.Config)
	require.NotContains(t, listed, "NEW")
	require.Contains(t, notice, "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS")
	require.Contains(t, r.ok("events", "list", "-c", r.saveFile("other.yaml", "# Not by postrider dev.\ndatabase.url: "+d.at.Database)), "NEW")
	d.interrupt()

	d = r.startDev("-c", file, "--dir=second")
	d.insert(1, 1)
	d.awaitCount("status = 'SENT'", 1)
	record := d.recordsIn("routed")[0]
	require.Equal(t, "/shop", header(record, "ce_source"))
	require.JSONEq(t, "{}", string(record.Value))
	require.Contains(t, d.process.stderr.String(), "ignores: database, kafka, kafka_properties_file, relay, retention, http, outbox.cascade, outbox.name")
	d.command("verify")
	require.Equal(t, 2, r.count("status = 'NEW'"))
	require.Empty(t, r.published())
}

func TestDev_AsksBeforeItTakesATableThatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onSQLite}, func(t *testing.T, r *rig) {
		database := "--database-url=" + r.url
		r.exec("CREATE TABLE order_outbox (no INTEGER)")
		require.Regexp(t, "an outbox under another name: .*order_outbox", r.refusedDev(2, database))
		r.refusal(3, "schema", "status")
		r.ownTable()
		r.insert(1, 1)
		if !r.isPostgres() && r.server != onSQLite { // MySQL now caches the counter, which the question must not rely on.
			r.truncate()
			r.exec("SELECT auto_increment FROM information_schema.tables WHERE table_schema = DATABASE()")
			r.insert(1, 1)
		}
		r.exec("DELETE FROM outbox_events")
		require.Contains(t, r.refusedDev(2, database), "may have held events", "its relay may delete what it sends")
		want := idHistory(r.insert(3, 1))
		require.Regexp(t, `(?s)rows: 3 \(new: 3.*other publishers.*pooler.*--yes`, r.refusedDev(2, database))
		require.Equal(t, 3, r.count("status = 'NEW'"))
		require.NoFileExists(t, filepath.Join(r.dir, ".postrider/postrider.yaml"))
		takes := func(args ...string) {
			t.Helper()
			d := r.startDev(append(args, database)...)
			require.Equal(t, want, d.orders())
			d.interrupt()
		}
		takes("--yes")
		want.add(r.insert(1, 1))
		takes()
		require.Regexp(t, "(earlier|Another) postrider dev", r.refusedDev(2, database, "--dir=another"))

		r.recreateDatabase()
		r.exec("CREATE TABLE orders (no INTEGER)")
		r.startDev(database, "--dir=another").publishes(r, idHistory{})
	})
}

// Only PostgreSQL records the names of relays.
func TestDev_NamesARelayThatHasLeftNoSentRow(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.startDev("--database-url", r.url).interrupt()
	r.useSettings("relay.after_send=delete")
	for range 2 { // An answer holds until that relay runs again.
		r.insert(1, 1)
		r.drainLog()
		r.insert(1, 1)
		require.Regexp(t, `(?m)^The relay "`+r.name+`" has published from this table`, r.refusedDev(2, "--database-url", r.url))
		require.NotContains(t, r.refusedDev(2, "--database-url", r.url, "--yes"), "--yes")
		require.Contains(t, r.refusedDev(2, "--database-url", r.url, "--yes", "--dir=another"), "at a terminal")
		require.Equal(t, 1, r.count("status = 'NEW'"))
		r.confirmDevAtTerminal("--database-url", r.url, "--yes")
		d := r.startDev("--database-url", r.url)
		d.orders()
		d.interrupt()
	}
}

func TestDev_YesAnswersForAnotherDevAndForARelayThatHasPublishedNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.ok("run", "--until-drained")
	r.startDev("--database-url", r.url, "--yes").interrupt()

	r = newRig(t, onPostgres)
	for _, dir := range []string{"one", "two"} {
		d := r.startDev("--database-url", r.url, "--yes", "--dir", dir)
		d.publishes(r, idHistory{})
		d.interrupt()
	}
}

func TestDev_AsksAgainOnceARealRelayHasUsedItsDatabase(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		d := r.startDev("--database-url", r.url)
		require.Equal(t, idHistory(r.insert(1, 1)), d.orders())
		d.interrupt()
		require.Zero(t, r.startPublishing().stop())
		r.insert(1, 1)
		for range 2 {
			require.Regexp(t, `The relay "`+r.name+`" has published|Another publisher has sent`, r.refusedDev(2, "--database-url", r.url))
		}
		require.Equal(t, 1, r.count("status = 'NEW'"))
		r.startDev("--no-relay")
		require.NoFileExists(t, d.at.Config)
	})
}

func TestDev_NoticesARealRelayAfterAKillOrBehindABacklog(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end     func(*devRun)
		backlog int
	}{"kill": {func(d *devRun) { d.process.Kill() }, 1}, "backlog": {(*devRun).interrupt, 10_500}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.articleTable() // It has no receipts, so the record must be searched for.
			r.insert(1, 1)
			r.exec("UPDATE outbox_events SET status = 'SENT'")
			args := []string{"--database-url", r.url, "--set", "outbox.preset=article-postgres"}
			c.end(r.startDev(append(args, "--yes")...))

			// It asks neither about the rows that it was given, nor about those that it has sent itself.
			for _, n := range []int{1, c.backlog} {
				r.insert(n, 7)
				d := r.startDev(args...)
				d.orders()
				c.end(d)
			}
			require.Zero(t, r.startPublishing().stop())
			r.insert(c.backlog, 7)
			p := r.start(r.devArgs(args...)...)
			r.await("its decision", func() bool { return p.isOver() || p.stdout.String() != "" })
			require.Contains(t, p.stderr.String(), "Another publisher has sent rows of this table since")
			require.Equal(t, c.backlog, r.count("status = 'NEW'"))
		})
	}
}

func TestDev_ExitsBesideAnotherRelay(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"relay.claim=lanes", "relay.claim=single", "relay.claim=rows", "log-only"} {
		t.Run(mode, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
				r.ownTable()
				r.useSettings(mode)
				relay := r.startPublishing()
				require.Contains(t, r.refusedDev(5, "--database-url", r.url, "--yes"), "another relay is running")
				relay.requirePublishes()
				if require.Zero(t, relay.stop()); mode == "log-only" {
					require.Contains(t, r.refusedDev(5, "--database-url", r.url, "--yes"), "log-only mode")
				}
			})
		})
	}
}

func TestDev_StopsIfItsAddressLeadsToAnotherServer(t *testing.T) {
	t.Parallel()
	for engine, another := range map[string]func(*testing.T) *rig{
		onPostgres: func(t *testing.T) *rig { return newRig(t, onPostgresNewest) },
		onMariaDB:  func(t *testing.T) *rig { tier.Full(t); return newPair(t, onMariaDB).rig },
	} {
		for name, events := range map[string]int{"before its first event": 0, "later": 1} {
			t.Run(engine+" "+name, func(t *testing.T) {
				t.Parallel()
				production, r := another(t), newRig(t, engine)
				production.exec("CREATE DATABASE " + r.name)
				server := production.db
				t.Cleanup(func() { server.Exec("DROP DATABASE " + r.name) })
				var target string
				production.url = production.urlWith(func(u *url.URL) { u.Path, target = r.name, u.Host })
				production.db = testdb.Open(t, production.url)
				production.set("database.url", production.url)
				production.ownTable()
				production.insert(3, 1) // Its first event is also dev's, as if that worked on a dump.

				var forward *tcpProxy
				address := r.urlWith(func(u *url.URL) {
					forward = r.newTCPProxy(u.Host, func(client, server net.Conn) { io.Copy(client, server) })
					u.Host = forward.Addr
				})
				d := r.startDev("--database-url", address)
				if events > 0 { // A lost connection to the same server changes nothing.
					forward.Down()
					forward.Up()
					require.Equal(t, idHistory(r.insert(events, 1)), d.orders())
				}
				forward.Down()
				forward.Redirect(target)
				forward.Up()
				r.await("dev to stop", func() bool { require.Equal(t, 3, production.count("status = 'NEW'")); return d.process.isOver() })
				require.Equal(t, 5, d.process.wait())
				require.Contains(t, r.refusedDev(2, "--database-url", address), "Another server answers at this address")
			})
		}
	}
}

func TestDev_GoesOnAfterItsDatabaseRestartsOrIsEmptied(t *testing.T) {
	t.Parallel()
	s := newTLSPostgres(t)
	d, want := s.startDev("--database-url", s.url), idHistory{}
	for _, disturb := range []func(){
		func() {},
		func() { s.server.run(s.server.new, "pg_ctl", "restart", "-D", "data", "-l", "log", "-m", "fast", "-w") },
		func() { s.exec("TRUNCATE outbox_events") },
	} {
		disturb()
		want.add(s.insert(1, 1))
		require.Equal(t, want, d.orders())
	}
}

func TestDev_TakesThePasswordFromItsVariableAndNeverPrintsIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.exec("CREATE ROLE " + r.name + " LOGIN SUPERUSER PASSWORD 'hunter2'")
	t.Cleanup(func() { r.exec("DROP OWNED BY " + r.name + "; DROP ROLE " + r.name) })
	for _, user := range []*url.Userinfo{url.UserPassword(r.name, "hunter2"), url.User(r.name)} {
		d := r.startDev("--database-url", r.urlWith(func(u *url.URL) { u.User = user }))
		require.NotContains(t, d.command("status")+d.process.stdout.String()+d.process.stderr.String(), "hunter2")
		d.interrupt()
		r.set("database.password", "hunter2")
	}
	saved, err := os.ReadFile(filepath.Join(r.dir, ".postrider/postrider.yaml"))
	require.NoError(t, err)
	require.NotContains(t, string(saved), "hunter2")
}

func TestDev_RelaysAMappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		file := r.saveFile("mapped.yaml", "outbox: {preset: none, table: box, columns: {id: id, event_id: event_id, payload: payload, message_key: k, topic: topic, sent_at: sent_at}}")
		args := []string{"-c", file, "--database-url", r.url}
		require.Contains(t, r.refusedDev(4, args...), "does not create a mapped table")
		table := dropRig{rig: r}
		r.table = "box"
		table.createOutbox()
		table.write(1, "t")
		r.refusedDev(2, args...)
		_, err := r.db.Exec("SELECT 1 FROM box_postrider")
		require.Error(t, err, "nothing may be created before the answer")
		d := r.startDev(append(args, "--yes")...)
		r.awaitCount("sent_at IS NULL", 0)
		d.interrupt()
		table.write(2, "t")
		d = r.startDev(args...)
		r.awaitCount("sent_at IS NULL", 0)
		require.Equal(t, []string{"e1", "e2"}, idsByKey(d.recordsIn("t"))["k"])
		d.command("verify")
	})
}

func TestDev_ExplainsWhatKeepsItFromStarting(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	d := r.startDev()
	d.insert(1, 1)
	d.orders()
	require.Contains(t, r.refusedDev(5), "in use by another postrider dev")
	d.interrupt()
	d.insert(1, 1)
	info, err := os.Stat(filepath.Join(r.dir, ".postrider"))
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o700), info.Mode().Perm())
	require.FileExists(t, filepath.Join(r.dir, ".postrider/.gitignore"))

	r.saveFile("project/.gitignore", "mine")
	r.saveFile("list.yaml", "outboxes: [{outbox: {name: a}}]")
	r.saveFile("typo.yaml", "protcet: {}")
	for _, c := range []struct {
		args, says string
		code       int
	}{
		{"--kafka-listen=" + r.brokers, "another port with --kafka-listen", 5},
		{"--listen=" + r.brokers, "another port with --listen", 5},
		{"--kafka-listen=0.0.0.0:0", "loopback", 2},
		{"--listen=:0", "loopback", 2},
		{"--dir=project", "did not create", 5},
		{"--database-url=postgres://app:hunter2@" + testport.Reserve(t).String() + "/shop", "refused", 6},
		{"--bootstrap-servers=" + r.brokers, "only to its own broker", 2},
		{"--no-relay --database-url=sqlite:x.db", "only the broker", 2},
		{"-c list.yaml", "only one outbox", 2},
		{"-c typo.yaml", "protect", 2},
		{"--set=record.value.format=avro", "record.value.format=raw", 2},
		{"--set=outbox.preset=debezium", "only polls and marks", 2},
	} {
		message := r.refusedDev(c.code, strings.Fields(c.args)...)
		require.Contains(t, message, c.says)
		require.NotContains(t, message, "hunter2")
	}
	require.NoError(t, os.CopyFS(filepath.Join(r.dir, "copy"), os.DirFS(filepath.Join(r.dir, ".postrider"))))
	for _, name := range []string{".postrider/kafka/groups.log", ".postrider/dev.json"} {
		r.saveFile(name, "something else entirely")
		require.Regexp(t, "is damaged.*"+filepath.Base(name), r.refusedDev(5))
	}
	require.Equal(t, 1, d.count("status = 'NEW'"))
	r.saveFile("copy/dev.db", "something else entirely")
	r.saveFile("copy/dev.db-wal", "")
	require.Regexp(t, "is damaged.*dev.db", r.refusedDev(5, "--dir=copy"))
}
