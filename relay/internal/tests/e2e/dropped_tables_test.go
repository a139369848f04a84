package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDroppedTable_StopsRelaysUntilItIsRestored(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_sqlite", func(t *testing.T, d dropRig) {
		d.hold()
		d.ok("events", "discard", "e1", "--reason", "test", "--yes")
		restore := d.dump()
		d.drop()
		d.write(3, d.name)
		d.refuses()
		d.refuses()
		require.True(t, d.doctorFindsDrop())
		_, err := d.db.Exec("SELECT 1 FROM " + d.tables[0])
		require.Error(t, err, "an empty table would be in the way of the restore")
		restore()
		require.False(t, d.doctorFindsDrop())
		d.drainLog()
		d.requirePublished("e2", "e3")
	})
}

func TestDroppedTable_RecreatingItConfirmsNothingAndALaneResetDoes(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_mysql companion_postgres", func(t *testing.T, d dropRig) {
		d.hold()
		d.exec("ALTER TABLE box ADD COLUMN added_by_the_migration TEXT")
		d.drop()
		d.ok("schema", "apply")
		d.refuses()
		d.drop()
		d.run("events", "retry", "e1")
		_, warning, _ := d.run("lanes", "reset", "--dry-run")
		require.Contains(t, warning, droppedReason)
		require.True(t, d.doctorFindsDrop())
		if d.server != onSQLite {
			d.refuses("mode", "apply", "--yes", "--set=relay.source=tail", "--set=relay.after_send=leave")
		}
		require.Equal(t, "lanes reset", d.runPrinted(d.refuses()))
		if d.logOnly {
			missing, _, _ := d.run("verify")
			require.Regexp(t, `(?s)\be1\b.*\be2\b`, missing)
			d.ok("events", "replay", "e2", "--yes")
		} else {
			require.Contains(t, d.ok("events", "list", "--status", "new,failed"), "e1")
			d.exec("UPDATE box SET sent_at = created_at WHERE id = 1")
		}
		d.write(3, d.name)
		d.drainLog()
		d.requirePublished("e2", "e3")

		d.write(4, "not a topic")
		d.drainLog()
		d.drop()
		d.refuses()
	})
}

func TestDroppedTable_StopsARunningRelayAndItsStandby(t *testing.T) {
	for _, how := range []string{"missing", "recreated", "taken over"} {
		t.Run(how, func(t *testing.T) {
			eachDropRig(t, "parked companion", "", func(t *testing.T, d dropRig) {
				ddl := d.ok("schema", "print")
				relays := []*process{d.start("run")}
				relays[0].awaitMetric(`outbox_lanes_owned\S* 2`)
				relays = append(relays, d.start("run"))
				relays[1].awaitLog("standing by|standby")
				d.write(1, "not a topic")
				d.await("e1 to be dead", func() bool { return len(d.listedIDs("DEAD")) == 1 })
				if how == "taken over" {
					relays[0].Kill()
					relays = relays[1:]
				}
				d.correctTopic()
				if d.drop(); how != "missing" {
					d.exec(ddl)
				}
				d.write(2, d.name)
				for _, p := range relays {
					d.awaitWithin(time.Minute, "the refusal", func() bool { return strings.Contains(p.stderr.String(), "\npostrider: ") })
					require.Equal(t, 5, p.wait())
					require.Contains(t, p.stderr.String(), droppedReason)
				}
				d.requirePublished()
			})
		})
	}
}

func TestDroppedTable_IsNoticedAfterAKillAtItsFirstRow(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_mysql", func(t *testing.T, d dropRig) {
		d.ok("schema", "apply")
		d.write(1, "not a topic")
		p := d.start("run")
		query := "SELECT 1 FROM " + d.tables[0] + map[bool]string{false: " WHERE row_id = '1'"}[d.logOnly]
		for began := time.Now(); len(d.column(query)) == 0; {
			require.Less(t, time.Since(began), waitLimit)
		}
		p.Kill()
		d.drop()
		d.refuses()
	})
}

func TestDroppedTable_NoCommandTakesLostEventsForSent(t *testing.T) {
	eachDropRig(t, "parked", "parked_mysql", func(t *testing.T, d dropRig) {
		d.hold()
		d.exec("UPDATE box SET created_at = '2020-01-01 00:00:00'")
		d.exec("DROP TABLE box_parked")
		d.ok("schema", "apply")
		d.set("retention.sent", "1d")
		d.refuses("prune", "--yes")
		d.refuses("mode", "apply", "--yes", "--set=relay.after_send=mark")
		d.refuses("source", "resume", "--yes")
		d.ok("events", "replay", "e2", "--yes")
		d.refuses()
		require.Equal(t, 2, d.count("sent_at IS NULL"))
	})
}

func TestDroppedTable_IsNoticedThoughOutboxRowsAreDeleted(t *testing.T) {
	eachDropRig(t, "parked", "", func(t *testing.T, d dropRig) {
		d.write(1, "not a topic")
		d.exec("DELETE FROM box")
		d.drainLog()
		d.drop()
		d.refuses()
	})
}

func TestDroppedTable_OlderBackupIsResumed(t *testing.T) {
	eachDropRig(t, "parked", "", func(t *testing.T, d dropRig) {
		d.hold()
		restore := d.dump()
		d.write(3, d.name)
		d.drainLog()
		d.drop()
		d.refuses()
		restore()
		require.Equal(t, "source resume", d.drainAfterMove())
		d.ok("events", "discard", "e1", "--reason", "test", "--yes")
		d.drainLog()
		d.run("verify", "--repair", "--yes") // The backup lacks e3, and PostgreSQL's log no longer has it.
		d.drainLog()
		d.requirePublished("e2", "e3")
	})
}

func TestDroppedTable_OptionalCompanionIsGuardedWithoutLanes(t *testing.T) {
	eachDropRig(t, "companion", "companion_sqlite", func(t *testing.T, d dropRig) {
		d.exec("ALTER TABLE box DROP COLUMN sent_at")
		d.set("outbox.columns.sent_at", "")
		d.set("relay.after_send", "delete")
		d.set("relay.claim", "single")
		d.ok("schema", "apply")
		d.hold()
		d.drop()
		log := d.refuses()
		require.True(t, d.doctorFindsDrop())
		d.runPrinted(log)
		d.drainLog()
		d.requirePublished("e1", "e2")
	})
}

func TestDroppedTable_RowsOfAnEarlierReleaseAreGuardedAndRestorable(t *testing.T) {
	eachDropRig(t, "parked companion", "", func(t *testing.T, d dropRig) {
		d.with040(d.hold)
		d.tables = d.tables[:1]
		restore := d.dump()
		d.drainLog()
		d.drop()
		d.refuses()
		restore()
		d.drainLog()
		d.empty()
		d.drainLog()
	})
}

func TestDroppedTable_IsNoticedWithTheDocumentedPrivileges(t *testing.T) {
	eachDropRig(t, "parked companion", "", func(t *testing.T, d dropRig) {
		if d.server == onSQLite {
			t.Skip("SQLite has no users")
		}
		d.ok("schema", "apply")
		ddl, account := d.ok("schema", "print"), d.unprivilegedUser()
		grant := func() {
			if d.grant("SELECT, INSERT, UPDATE, DELETE", d.tables[0], account); d.logOnly {
				d.grant("SELECT, INSERT, UPDATE", d.tables[1], account)
			}
		}
		switch grant(); {
		case !d.logOnly:
			d.grant("SELECT, UPDATE (sent_at)", "box", account)
		case d.isPostgres():
			d.exec("ALTER ROLE " + account + " REPLICATION")
		default:
			d.grant("SELECT", "box", account)
			d.grant("REPLICATION CLIENT, REPLICATION SLAVE", "*.*", account)
		}
		d.hold()
		d.drop()
		d.refuses()
		d.exec(ddl)
		grant()
		d.runPrinted(d.refuses())
		d.drainLog()
	})
}

func TestDroppedTable_SaysWhatToRunIfItHeldNothing(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_sqlite", func(t *testing.T, d dropRig) {
		d.hold()
		d.empty()
		d.drop()
		d.write(3, d.name)
		log := d.refuses()
		require.Regexp(t, "nothing is lost.*postrider.* lanes reset", log)
		require.Equal(t, "lanes reset", d.runPrinted(log))
		d.drainLog()
		d.requirePublished("e1", "e2", "e3")
	})
}

func TestDroppedTable_TellsTestsToUseANewName(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_sqlite", func(t *testing.T, d dropRig) {
		d.hold()
		d.exec("CREATE TABLE fixture AS SELECT * FROM box")
		for _, table := range append(d.tables, "box") {
			d.exec("DELETE FROM " + table)
		}
		d.exec("INSERT INTO box SELECT * FROM fixture")
		require.Contains(t, d.refuses(), "a new outbox.name for each run")
		d.set("outbox.name", d.name+".console") // The rig deletes that control topic too.
		d.set("relay.snapshot", map[bool]string{true: "initial"}[d.logOnly])
		d.drainLog()
		d.requirePublished("e1", "e2")
	})
}
