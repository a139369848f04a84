package e2e

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

const minimalRowImage = "?binlog_row_image=minimal"

var binlogServers = []string{onMySQL, onMariaDB}

// recordRowImages has triggers note the setting of each session that changes the outbox. The result lists what they
// have seen since it was last called.
func (r *rig) recordRowImages() (seen func() []string) {
	r.exec("CREATE TABLE row_images (n serial, seen varchar(40))")
	for _, change := range []string{"INSERT", "UPDATE", "DELETE"} {
		r.exec(fmt.Sprintf("CREATE TRIGGER on_%[1]s AFTER %[1]s ON %[2]s FOR EACH ROW INSERT INTO row_images (seen) VALUES (CONCAT('%[1]s ', @@SESSION.binlog_row_image))",
			change, r.table))
	}
	return func() []string {
		defer r.exec("DELETE FROM row_images")
		return r.column("SELECT DISTINCT seen FROM row_images ORDER BY seen")
	}
}

func TestRowImage_AppliesToMarksAndPrunesButNotToInserts(t *testing.T) {
	t.Parallel()
	for image, option := range map[string]string{"MINIMAL": minimalRowImage, "FULL": ""} {
		t.Run(image, func(t *testing.T) {
			onlyOn(t, binlogServers, func(t *testing.T, r *rig) {
				r.set("database.url", r.url+option)
				r.ownTable()
				seen := r.recordRowImages()
				want := r.insert(3, 2)
				r.ok("run", "--until-drained")
				require.Equal(t, want, r.published())
				require.Equal(t, []string{"INSERT FULL", "UPDATE " + image}, seen())

				r.archivable(2)
				seen()
				require.Equal(t, 5, r.pruned("--yes"))
				require.Equal(t, []string{"DELETE " + image}, seen())
				require.EqualValues(t, 5, r.restoreArchive(0).Restored)
				require.Equal(t, []string{"INSERT FULL"}, seen())
			})
		})
	}
}

func TestRowImage_EachListedOutboxKeepsItsOwnSetting(t *testing.T) {
	onlyOn(t, binlogServers, func(t *testing.T, r *rig) {
		other := newRig(t, r.server)
		r.ownTable()
		other.ownTable()
		seen, seenInOther := r.recordRowImages(), other.recordRowImages()
		other.listOutboxes(strings.Replace(r.entry(), r.url, r.url+minimalRowImage, 1), other.entry())
		r.insert(2, 1)
		other.insert(2, 1)
		other.ok("run", "--until-drained")
		require.Equal(t, []string{"INSERT FULL", "UPDATE MINIMAL"}, seen())
		require.Equal(t, []string{"INSERT FULL", "UPDATE FULL"}, seenInOther())
	})
}

func TestRowImage_NamesTheMissingGrant(t *testing.T) {
	onlyOn(t, binlogServers, func(t *testing.T, r *rig) {
		r.ownTable()
		account := r.unprivilegedUser()
		r.grant("SELECT, UPDATE", r.table, account)
		r.insert(1, 1)
		r.ok("run", "--until-drained")
		require.Equal(t, 1, r.count("status = 'SENT'"), "without the option, the released privileges are enough")

		r.set("database.url", r.urlWith(func(u *url.URL) { u.User = url.UserPassword(r.name, "pw") })+minimalRowImage)
		r.insert(1, 1)
		grant := "GRANT SESSION_VARIABLES_ADMIN ON *.* TO '" + r.name + "'@'127.0.0.1'"
		if r.server == onMariaDB {
			grant = strings.Replace(grant, "SESSION_VARIABLES_ADMIN", "BINLOG ADMIN", 1)
		}
		_, log, code := r.run("run", "--until-drained")
		require.Equal(t, int(diagnosis.Permission), code)
		require.Contains(t, log, grant)
		require.Len(t, r.records(), 1)
		require.Len(t, r.listedIDs("new"), 1, "looking needs no privilege")
		require.Contains(t, r.finds("table.privileges"), grant)

		r.exec(grant)
		r.finds("")
		r.ok("run", "--until-drained")
		require.Equal(t, 2, r.count("status = 'SENT'"))
	})
}

func TestRowImage_PruneNamesTheMissingGrantAndDeletesNothing(t *testing.T) {
	onlyOn(t, binlogServers, func(t *testing.T, r *rig) {
		r.ownTable()
		r.archivable(2)
		r.restrictTo("SELECT, DELETE")
		r.set("database.url", r.urlWith(func(u *url.URL) { u.User = url.UserPassword(r.name, "pw") })+minimalRowImage)
		require.Equal(t, 2, r.pruned("--dry-run"))
		refusal := r.refusal(int(diagnosis.Permission), "prune", "--yes")
		require.Equal(t, 3, r.count("TRUE"))
		r.exec(r.advised(refusal, `(GRANT [A-Z_ ]+ADMIN ON .*);`))
		require.Equal(t, 2, r.pruned("--yes"))
	})
}

func TestRowImage_NamesARevokedGrantAndOutlastsIt(t *testing.T) {
	onlyOn(t, binlogServers, func(t *testing.T, r *rig) {
		r.ownTable()
		account, privilege := r.unprivilegedUser(), "SESSION_VARIABLES_ADMIN"
		if r.server == onMariaDB {
			privilege = "BINLOG ADMIN"
		}
		r.grant("SELECT, UPDATE", r.table, account)
		r.grant(privilege, "*.*", account)
		r.set("database.url", r.urlWith(func(u *url.URL) { u.User = url.UserPassword(r.name, "pw") })+minimalRowImage)
		running := r.startRelaying("poll")
		r.awaitCount("status = 'SENT'", 1)

		r.exec("REVOKE " + privilege + " ON *.* FROM " + account)
		r.endRelaySessions()
		r.insert(1, 1)
		running.awaitLog("binlog_row_image=minimal needs the " + privilege + " privilege")
		r.grant(privilege, "*.*", account)
		r.awaitCount("status = 'SENT'", 2)
		require.Zero(t, running.stop())
	})
}

// binlogBytes is the size of all of the server's binary logs.
func (r *rig) binlogBytes() (total float64) {
	for _, row := range r.textRows(r.db, "SHOW BINARY LOGS") {
		size, err := strconv.ParseFloat(row[1], 64)
		require.NoError(r.t, err)
		total += size
	}
	return total
}

// textRows returns the result of a statement whose columns differ between servers.
func (r *rig) textRows(db *sql.DB, query string) (all [][]string) {
	rows, err := db.Query(query)
	require.NoError(r.t, err)
	defer rows.Close()
	names, err := rows.Columns()
	require.NoError(r.t, err)
	for rows.Next() {
		row, into := make([]string, len(names)), make([]any, len(names))
		for i := range row {
			into[i] = &row[i]
		}
		require.NoError(r.t, rows.Scan(into...))
		all = append(all, row)
	}
	require.NoError(r.t, rows.Err())
	return all
}

// newDatabase returns a rig on another database of the primary.
func (r *pair) newDatabase(t *testing.T, name string) *rig {
	r.exec("CREATE DATABASE " + name)
	u := *r.a
	u.Path = "/" + name
	return newRigAt(t, r.server, u.String())
}

// requireReplicated waits until the replica has caught up, and compares each table of a database on both servers.
func (r *pair) requireReplicated(on *rig, database string) {
	on.exec("CREATE TABLE caught_up (n int)")
	on.await("the replica", func() bool {
		_, err := r.standby.Exec("SELECT n FROM " + database + ".caught_up")
		return err == nil
	})
	for _, table := range on.column("SHOW TABLES") {
		checksum := "CHECKSUM TABLE " + database + "." + table
		require.Equal(on.t, on.textRows(on.db, checksum), on.textRows(r.standby, checksum))
	}
}

// insertSized writes events whose JSON payloads have the given size, with so few statements that their text does not count.
func (r *rig) insertSized(thousands, size int) {
	columns, values := "", ""
	if r.table == "outbox_event" {
		columns, values = ", topic, created_at, updated_at", fmt.Sprintf(", '%s', NOW(), NOW()", r.name)
	}
	for range thousands {
		r.exec(fmt.Sprintf(`INSERT INTO %s (event_id, aggregate_type, aggregate_id, event_type, payload%s)
			WITH RECURSIVE g (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM g WHERE n < 1000)
			SELECT CONCAT('0198c0de-0000-7000-8000-', LPAD(%d + n, 12, '0')), 'Order', CONCAT('order-', 100000 + n), 'OrderCreated',
				CONCAT('{"note": "', REPEAT('x', %d), '"}')%s FROM g`, r.table, columns, r.written, size-12, values))
		r.written += 1000
	}
}

func TestRowImage_KeepsPayloadsOutOfTheBinlogAndTheReplicaEqual(t *testing.T) {
	eachPair(t, binlogServers, func(t *testing.T, p *pair) {
		for _, c := range []struct {
			name, option string
			size         int
			create       func(*rig)
		}{
			{"own_300", minimalRowImage, 300, (*rig).ownTable},
			{"own_2000", minimalRowImage, 2000, (*rig).ownTable},
			{"article_300", minimalRowImage, 300, (*rig).articleTable},
			{"article_2000", minimalRowImage, 2000, (*rig).articleTable},
			{"whole_300", "", 300, (*rig).ownTable},
			{"whole_2000", "", 2000, (*rig).ownTable},
		} {
			t.Run(c.name, func(t *testing.T) {
				const events = 5000
				r := p.newDatabase(t, c.name)
				r.set("database.url", r.url+c.option)
				r.set("retention.sent", "1d")
				c.create(r)
				perEvent := func(f func()) float64 {
					before := r.binlogBytes()
					f()
					return (r.binlogBytes() - before) / events
				}
				written := perEvent(func() { r.insertSized(events/1000, c.size) })
				marked := perEvent(func() { r.ok("run", "--until-drained") })
				require.Len(t, r.records(), events)
				r.backdate("SENT", "event_id NOT LIKE '%000'")
				pruned := perEvent(func() { require.Equal(t, events-events/1000, r.pruned("--yes")) })
				p.requireReplicated(r, c.name)

				var plan map[string]any
				require.NoError(t, json.Unmarshal([]byte(r.ok("plan", "-o", "json", "--rate", "1/day", "--size", fmt.Sprint(c.size))), &plan))
				estimate := plan["minimal_binlog_bytes_per_day"]
				if c.option == "" {
					estimate = plan["binlog_bytes_per_day"]
					require.Greater(t, marked+pruned, 3*float64(c.size))
				} else {
					require.LessOrEqual(t, marked+pruned, 150.0)
				}
				t.Logf("bytes an event: insert %.0f, mark %.0f, prune %.0f; estimate of their sum %v", written, marked, pruned, estimate)
				require.InEpsilon(t, written+marked+pruned, estimate, 0.2)
			})
		}
	})
}

func TestRowImage_WorksInEachModeWithRepairsAndRetention(t *testing.T) {
	eachPair(t, binlogServers, func(t *testing.T, p *pair) {
		for _, mode := range relayModes {
			t.Run(mode, func(t *testing.T) {
				database := strings.ReplaceAll(mode, "-", "_")
				r := p.newDatabase(t, database)
				r.set("database.url", r.url+minimalRowImage)
				r.set("retention.mode", "archive")
				r.set("retention.archive_dir", "archive")
				r.ownTable()
				running := r.startRelaying(mode)
				r.insert(3, 2)
				r.awaitPublished()
				settled := func() { r.await("no unsent event", func() bool { return len(r.listedIDs("new")) == 0 }) }
				settled()
				r.ok("events", "replay", "e1", "--yes")
				r.await("the replayed event", func() bool { return len(r.records()) == 5 })
				settled()

				r.exec("UPDATE outbox_events SET created_at = " + yearsAgo + ", sent_at = IF(sent_at IS NULL, NULL, " + yearsAgo + ") WHERE event_id IN ('e2', 'e3')")
				require.Equal(t, 2, r.pruned("--yes", "--set", "retention.sent=1d"))
				require.EqualValues(t, 2, r.restoreArchive(0).Restored)
				r.insert(1, 1)
				r.await("an event after the restored ones", func() bool { return len(r.records()) == 6 })

				report, _, _ := r.diagnose()
				require.NotContains(t, fmt.Sprint(report), "binlog_row_image")
				require.Zero(t, running.stop())
				require.NotContains(t, running.stderr.String(), "binlog_row_image")
				p.requireReplicated(r, database)
			})
		}
	})
}
