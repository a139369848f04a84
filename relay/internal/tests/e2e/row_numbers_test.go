package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const numbersRefusal = "event ids are its row numbers"

// numbered is an outbox whose event ids are the numbers that the database gives to its rows.
type numbered struct{ *rig }

func (r numbered) create(createdAt string) {
	r.table = "outbox"
	id := map[string]string{onPostgres: "bigserial PRIMARY KEY", onSQLite: "INTEGER PRIMARY KEY AUTOINCREMENT"}[r.server]
	if id == "" {
		id = "bigint AUTO_INCREMENT PRIMARY KEY"
	}
	r.execPortable("CREATE TABLE outbox (id " + id + ", aggregate_id varchar(40), payload text, sent_at DATETIME" + createdAt + ")")
}

// eachNumbered is for the wide tier, because each of its tests starts several relays.
func eachNumbered(t *testing.T, f func(t *testing.T, r numbered)) {
	tier.Wide(t)
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, r *rig) {
		numbered{r}.create("")
		r.useSettings("outbox.preset=none outbox.table=outbox outbox.columns.id=id outbox.columns.payload=payload " +
			"outbox.columns.aggregate_id=aggregate_id outbox.columns.sent_at=sent_at outbox.event_id_prefix=first:")
		r.ok("schema", "apply")
		f(t, numbered{r})
	})
}

func (r numbered) write(n int) {
	var rows []string
	for range n {
		r.written++
		rows = append(rows, fmt.Sprintf(`('k', '{"n":%d}')`, r.written))
	}
	r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES " + strings.Join(rows, ", "))
}

func (r numbered) restartNumbers() {
	switch r.server {
	case onPostgres:
		r.exec("TRUNCATE outbox RESTART IDENTITY")
	case onSQLite:
		r.exec("DELETE FROM outbox; DELETE FROM sqlite_sequence")
	default:
		r.exec("TRUNCATE outbox")
	}
}

func (r numbered) awaitWritten() {
	r.t.Helper()
	r.await("the events", func() bool { return len(r.records()) >= r.written })
}

// requireUnique requires that each written event was published once, under an id of its own.
func (r numbered) requireUnique() {
	r.t.Helper()
	ids, records := map[string]bool{}, r.records()
	for _, record := range records {
		ids[header(record, "event_id")] = true
	}
	require.Len(r.t, records, r.written)
	require.Len(r.t, ids, r.written)
}

func (r numbered) requireStopped(p *process) (log string) {
	r.t.Helper()
	log = p.awaitLog("(?s)" + numbersRefusal + ".*runbook")[0]
	require.Equal(r.t, 5, p.wait())
	return log
}

func TestRowNumbers_RunningRelayStopsBeforeItRepeatsAnID(t *testing.T) {
	for _, mode := range []string{"poll", "log-only"} {
		t.Run(mode, func(t *testing.T) {
			eachNumbered(t, func(t *testing.T, r numbered) {
				if mode != "poll" && r.server == onSQLite {
					t.Skip("SQLite has no log")
				}
				r.useMode(mode)
				p := r.start("run")
				if mode != "poll" {
					p.awaitSourceState("tailing")
				}
				r.write(1)
				if r.awaitWritten(); mode == "poll" {
					r.awaitCount("sent_at IS NULL", 0)
				}
				r.restartNumbers()
				r.write(1) // The counter is where it was.
				require.Contains(t, r.requireStopped(p), "outbox.event_id_prefix")
				r.requireStopped(r.start("run"))
				require.Len(t, r.records(), 1)

				r.set("outbox.event_id_prefix", "second:")
				r.drainLog()
				r.requireUnique()
			})
		})
	}
}

func TestRowNumbers_CounterThatWentBackStopsAStartUntilItIsRaised(t *testing.T) {
	for _, settings := range []string{"relay.claim=lanes", "relay.claim=single", "relay.after_send=delete"} {
		t.Run(settings, func(t *testing.T) {
			eachNumbered(t, func(t *testing.T, r numbered) {
				r.useSettings(settings)
				r.write(3)
				r.drainLog()
				if r.server == onMySQL { // This fills the cache of table statistics.
					r.exec("SELECT auto_increment FROM information_schema.tables WHERE table_schema = DATABASE()")
				}
				r.restartNumbers()
				r.requireStopped(r.start("run"))

				r.write(1)
				r.ok("lanes", "reset", "--yes")
				log := r.requireStopped(r.start("run", "--until-drained"))
				require.Len(t, r.records(), 3)

				r.exec("DELETE FROM outbox")
				r.written--
				r.exec(strings.ReplaceAll(r.advised(log, `raising the counter:\s+(.*?)(?:\n|\\n|; see )`), `\"`, `"`))
				r.write(2)
				r.drainLog()
				r.requireUnique()
			})
		})
	}
}

func TestRowNumbers_ThoseOfTheLastReleaseCountToo(t *testing.T) {
	eachNumbered(t, func(t *testing.T, r numbered) {
		r.release = lastRelease
		r.write(3)
		r.drainLog()
		r.release = nil
		p := r.start("run")
		r.await("the numbers in the binding", func() bool {
			offsets, _ := r.admin.FetchOffsets(t.Context(), r.name+".postrider")
			first, _ := offsets.Lookup(r.name+".postrider", 0)
			return strings.Contains(first.Metadata, `"counted":3`)
		})
		r.restartNumbers()
		r.write(1)
		r.requireStopped(p)
		require.Len(t, r.records(), 3)
	})
}

func TestRowNumbers_OrdinaryChangesStopNothing(t *testing.T) {
	eachNumbered(t, func(t *testing.T, r numbered) {
		if r.server == onMySQL { // The cached counter stays at 1.
			r.exec("SELECT auto_increment FROM information_schema.tables WHERE table_schema = DATABASE()")
		}
		r.write(3)
		r.drainLog()
		if r.isPostgres() {
			r.exec("TRUNCATE outbox; ALTER SEQUENCE outbox_id_seq RESTART WITH 4")
		} else {
			r.exec("DELETE FROM outbox")
		}
		r.write(1)
		r.drainLog()

		// On PostgreSQL, the counter stays below an id that a writer has chosen.
		r.written++
		r.exec("INSERT INTO outbox (id, aggregate_id, payload) VALUES (500, 'k', '{}')")
		r.drainLog()
		r.write(1)
		r.drainLog()
		r.requireUnique()

		r.exec("UPDATE outbox SET sent_at = NULL")
		r.drainLog()
		require.Len(t, r.records(), r.written+3, "an operator may resend rows")
	})
}

func TestRowNumbers_UnreadableSequenceIsReported(t *testing.T) {
	eachNumbered(t, func(t *testing.T, r numbered) {
		if !r.isPostgres() {
			t.Skip("only a sequence has privileges of its own")
		}
		user := r.unprivilegedUser()
		r.exec("GRANT ALL ON ALL TABLES IN SCHEMA public TO " + user + "; REVOKE ALL ON SEQUENCE outbox_id_seq FROM " + user)
		r.write(2)
		r.exec(strings.ReplaceAll(r.advised(r.drainLog(), `"advice":"(GRANT SELECT ON SEQUENCE.*?)"[,}]`), `\"`, `"`))
		r.write(1)
		require.NotContains(t, r.drainLog(), "GRANT")
		r.restartNumbers()
		r.requireStopped(r.start("run"))
	})
}

func TestRowNumbers_OtherEventIDsSurviveATruncation(t *testing.T) {
	eachNumbered(t, func(t *testing.T, r numbered) {
		r.set("outbox.columns.event_id", "payload$.n")
		for _, n := range []int{3, 1} {
			r.write(n)
			r.drainLog()
			r.restartNumbers()
		}
		r.requireUnique()
	})
}

func TestFromTable_NewOutboxGetsIDsThatATruncationCannotRepeat(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, kind := range []string{"DATETIME", "zoned"} {
		for _, mode := range []string{"poll", "log-only"} {
			t.Run(kind+"/"+mode, func(t *testing.T) {
				t.Parallel()
				eachDatabase(t, []string{onPostgres, onMySQL, onMariaDB, onSQLite}, func(t *testing.T, rig *rig) {
					r, column, offset := numbered{rig}, kind, ""
					switch {
					case r.server == onSQLite && mode+kind != "pollDATETIME":
						t.Skip("SQLite has neither a log nor zones")
					case kind == "zoned" && r.isPostgres():
						column, offset = "timestamptz", "+00"
					case kind == "zoned":
						column = "timestamp(3)"
						r.db.SetMaxOpenConns(1)
						r.exec("SET time_zone = '+00:00'")
					}
					r.create(", created_at " + column + " NOT NULL DEFAULT '2001-01-01 00:00:00'")
					write := func(second int) {
						r.exec(fmt.Sprintf("INSERT INTO outbox (aggregate_id, payload, created_at) VALUES ('k', '{}', '2025-03-01 08:00:0%d%s')", second, offset))
					}
					require.NotContains(t, r.adoptTable("--set", "outbox.event_id_prefix=shop:"), "duplicates")
					if r.useMode(mode); r.server != onSQLite {
						r.set("outbox.time_zone", "Etc/GMT-3")
					}
					if mode != "poll" { // The first event comes from a snapshot, and the second from the log.
						r.set("relay.snapshot", "initial")
					}
					write(0)
					r.drainLog()
					r.restartNumbers()
					write(1)
					r.drainLog()
					require.Equal(t, []string{"shop:1:1740816000000000", "shop:1:1740816001000000"}, r.published()["k"])
					require.Contains(t, r.ok("events", "show", "shop:1:1740816001000000"), "shop:1:1740816001000000")
				})
			})
		}
	}
}

func TestFromTable_KeepsRowNumbersUnlessTheTimeIsFixedAndTheOutboxNew(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, rig *rig) {
		r := numbered{rig}
		eventID := func(args ...string) string {
			_, settings := r.initFromTable("-", r.table, args...)
			return settings["event_id"]
		}
		recreate := func(createdAt string) {
			r.exec("DROP TABLE outbox")
			r.create(", created_at DATETIME " + createdAt)
		}
		const fixed = "NOT NULL DEFAULT CURRENT_TIMESTAMP"
		r.create(", created_at DATETIME " + fixed)
		r.write(1)
		require.Contains(t, eventID(), "id, micros(created_at)")
		require.Equal(t, "id", eventID("--set", "outbox.event_id_prefix=none"))
		require.Equal(t, "id", eventID("--set", "outbox.columns.event_id=id"))
		r.exec("UPDATE outbox SET sent_at = created_at")
		require.Equal(t, "id", eventID(), "another producer has published a row")

		recreate("NULL")
		require.Equal(t, "id", eventID())

		switch recreate(fixed); r.server {
		case onPostgres:
			r.exec("CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.created_at = now(); RETURN NEW; END'")
			r.exec("CREATE TRIGGER touch BEFORE UPDATE ON outbox FOR EACH ROW EXECUTE FUNCTION touch()")
		case onSQLite:
			r.exec("CREATE TRIGGER touch AFTER UPDATE ON outbox BEGIN UPDATE outbox SET created_at = datetime() WHERE id = NEW.id; END")
		default:
			recreate(fixed + " ON UPDATE CURRENT_TIMESTAMP")
		}
		require.Equal(t, "id", eventID())
	})
}
