package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const retryColumns = "status varchar(9) DEFAULT 'NEW', retry_count int DEFAULT 0, next_retry_at timestamp(6) NULL"

// redirectTables are named for where a polling relay keeps the topic that an operator chose.
var redirectTables = map[string]string{
	"topic column":       retryColumns + ", last_error text, topic varchar(99)",
	"last error":         retryColumns + ", last_error text",
	"companion":          "sent_at timestamp NULL",
	"companion, if made": retryColumns,
}

// createMapped creates an outbox table that also has these columns, and maps each to the field of its name.
func (r *rig) createMapped(columns string) {
	columns = "id " + map[bool]string{true: "INTEGER", false: "SERIAL"}[r.server == onSQLite] + " PRIMARY KEY, " +
		"event_id varchar(9) UNIQUE, aggregate_type varchar(99), aggregate_id varchar(9), event_type text, payload text, " +
		"created_at timestamp NULL DEFAULT CURRENT_TIMESTAMP, " + columns
	r.exec("CREATE TABLE outbox_events (" + columns + ")")
	lines := []string{"outbox:", "  preset: none", "  table: outbox_events", "  columns:"}
	for column := range strings.SplitSeq(columns, ", ") {
		name := strings.Fields(column)[0]
		lines = append(lines, "    "+name+": "+name)
	}
	if strings.Contains(columns, "status") {
		lines = append(lines, "  states: {new: NEW, sent: SENT, failed: FAILED, dead: DEAD}")
	}
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "c.yaml"), []byte(strings.Join(lines, "\n")), 0o600))
	r.set("config", "c.yaml")
	r.ok("schema", "apply")
}

// redirectOne leaves e1 due for the rig's topic, which its route does not name.
func (r *rig) redirectOne() {
	r.set("topic", "${aggregate_type}")
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, created_at)
		VALUES ('e1', 'mis spelled', 'k', 'Created', '{}', '2020-01-01 00:00:00')`)
	r.drainLog()
	r.ok("events", "retry", "e1", "--to-topic", r.name)
}

// requireRedirected drains the outbox and expects so many records of e1 in the rig's topic.
func (r *rig) requireRedirected(records int) {
	r.t.Helper()
	r.drainLog()
	require.Len(r.t, r.published()["k"], records)
	require.Equal(r.t, "identical", r.traceOf("e1").Record.State)
}

func (r *rig) requireReplayRedirected(records int) {
	r.t.Helper()
	r.ok("events", "replay", "e1", "--yes", "--no-header")
	r.requireRedirected(records)
}

func TestRedirect_LastsThroughVerifyReplayAndArchive(t *testing.T) {
	t.Parallel()
	for name, always := range map[string]string{
		"last error": onSQLite, "companion": "", "log-only/topic column": "", "log-only/last error": "",
		"log-only/companion": "", "log-only/companion, if made": "",
	} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, []string{always}, func(t *testing.T, r *rig) {
				table, logOnly := strings.CutPrefix(name, "log-only/")
				if logOnly && r.server == onSQLite {
					t.Skip("SQLite has no change log")
				} else if logOnly {
					r.useLogOnly()
					r.set("outbox.where", "{event_type: Created}") // pruning then looks for each event in Kafka
				}
				r.createMapped(redirectTables[table])
				r.redirectOne()
				r.requireRedirected(1)
				require.EqualValues(t, 1, r.verifyReport(0, "--repair", "--yes").Checked)
				r.requireReplayRedirected(2)

				// SQLite keeps its newest row.
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
					VALUES ('e2', '` + r.name + `', 'other', 'Created', '{}')`)
				if name == "companion" {
					r.exec("UPDATE outbox_events SET sent_at = created_at WHERE event_id = 'e1'")
				}
				settings := slices.Clone(r.env)
				r.set("retention.sent", "2d")
				r.set("retention.mode", "archive")
				r.set("retention.archive_dir", filepath.Join(r.dir, "archive"))
				r.ok("prune", "--yes")
				r.env = settings
				require.Zero(t, r.count("event_id = 'e1'"))
				switch {
				case name == "log-only/companion": // a restore needs a status column
					return
				case logOnly:
					r.exec("DELETE FROM outbox_events_parked")
				case name == "companion":
					r.exec("DELETE FROM outbox_events_postrider WHERE row_id NOT LIKE 'marker%'") // Without its marker, the table counts as dropped.
				}
				r.ok("archive", "restore", "archive")
				r.requireReplayRedirected(3)
			})
		})
	}
}

func TestRedirect_LastsThroughChangesOfMode(t *testing.T) {
	t.Parallel()
	for name, columns := range redirectTables {
		for _, state := range []string{"sent", "unsent"} {
			t.Run(name+"/"+state, func(t *testing.T) {
				eachDatabase(t, nil, func(t *testing.T, r *rig) {
					if r.server == onSQLite {
						t.Skip("SQLite has no change log")
					}
					r.useLogOnly()
					r.createMapped(columns)
					r.redirectOne()
					if state == "sent" {
						r.drainLog()
					}
					r.set("relay.source", "poll")
					r.set("relay.after_send", "mark")
					r.set("relay.snapshot", "")
					r.ok("mode", "apply", "--yes")
					r.requireRedirected(1)
					r.ok("events", "replay", "e1", "--yes", "--no-header")
					r.useLogOnly()
					r.ok("mode", "apply", "--yes")
					r.requireRedirected(2)
				})
			})
		}
	}
}

func TestRedirect_LastsThroughADiscard(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"last error", "companion"} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				r.createMapped(redirectTables[name])
				r.redirectOne()
				r.limitRecords("100")
				r.drainLog()
				r.ok("events", "discard", "e1", "--reason", "too large")
				r.limitRecords("100000")
				r.ok("events", "retry", "e1")
				r.requireRedirected(1)
			})
		})
	}
}

func TestRedirect_IsFoundAmongManyParkedEvents(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.createMisrouted("log-only")
		r.insert(1100, 5)
		r.exec("UPDATE outbox_events SET topic = 'mis spelled' WHERE event_id = 'e1100'")
		r.drainLog()
		r.ok("events", "retry", "e1100", "--to-topic", r.name)
		r.drainLog()
		require.EqualValues(t, 1100, r.verifyReport(0).Checked)

		r.exec("UPDATE outbox_events_parked SET sent_at = '2020-01-01 00:00:00'")
		r.set("retention.sent", "2d")
		r.ok("prune", "--yes")
		require.EqualValues(t, 1100, r.verifyReport(0).Checked)
	})
}

func TestRedirect_ListingsShowTheChosenTopicInLogOnlyMode(t *testing.T) {
	eachLogRelay(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.drainLog()
		r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload)
			VALUES ('e1', 'Order', 'k', 'Created', 'mis spelled', '{}')`)
		r.drainLog()
		r.ok("events", "retry", "e1", "--to-topic", r.name)
		r.requireRedirected(1)
		require.Contains(t, r.ok("events", "list", "-o", "json"), r.name)
		require.Equal(t, []string{"e1"}, r.listedIDs("SENT", "--topic", r.name))
		require.Empty(t, r.listedIDs("SENT", "--topic", "mis spelled"))
	})
}
