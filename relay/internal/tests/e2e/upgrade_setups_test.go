package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// asInLastRelease runs f with the checkout's binary. The full tier also shows that the release passes it.
func asInLastRelease(t *testing.T, servers []string, always string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	var current *release
	current.on(t, servers, always, f)
	t.Run(lastRelease.commit, func(t *testing.T) {
		tier.Full(t)
		t.Parallel()
		lastRelease.on(t, servers, "", f)
	})
}

func (r *rig) quoted(name string) string { return dialectOfRig(r).QuoteIdent(name) }

func (r *rig) grant(privileges, table, account string) {
	r.t.Helper()
	r.exec("GRANT " + privileges + " ON " + table + " TO " + account)
}

// restrictTo makes the commands log in as a user who has only these privileges on the outbox. SQLite has no users.
func (r *rig) restrictTo(privileges string) {
	if r.server != onSQLite {
		r.grant(privileges, r.table, r.unprivilegedUser())
	}
}

// requireRelayed checks that the events are counted, listed and published.
func (r *rig) requireRelayed(ids ...string) {
	r.t.Helper()
	r.ok("status")
	require.Equal(r.t, ids, r.listedIDs("NEW"))
	r.drainLog()
	require.Equal(r.t, map[string][]string{"k": ids}, r.published())
}

func TestSetup_ColumnPrivileges(t *testing.T) {
	t.Parallel()
	for _, claim := range []string{"lanes", "rows"} {
		t.Run(claim, func(t *testing.T) {
			asInLastRelease(t, everyServer, map[string]string{"lanes": onPostgres}[claim], func(t *testing.T, r *rig) {
				r.legacyTable("id SERIAL, secret TEXT, aggregate_type TEXT, event_type TEXT, topic TEXT, last_error TEXT, " + legacyEvent + ", " + legacyState)
				r.set("relay.claim", claim)
				const written = "status, retry_count, next_retry_at, last_error"
				r.restrictTo("SELECT (id, event_id, aggregate_type, aggregate_id, event_type, topic, payload, " + written + "), UPDATE (" + written + ")")
				table := eventTable{rig: r}
				r.ok("status")
				table.leaveFailures()
				r.ok("events", "show", "e2", "--payload")
				r.ok("events", "list", "--key", "dead")
				for _, command := range []string{"run --dry-run", "trace e1", "verify", "doctor", "plan --rate 1/s", "events replay e1 --dry-run --no-header"} {
					stdout, stderr, code := r.run(strings.Fields(command)...)
					require.Contains(t, []int{0, 3}, code, command)
					require.NotContains(t, stdout+stderr, "denied", command)
				}
				if claim == "lanes" {
					table.requireResumed()
				}
			})
		})
	}
}

func TestSetup_UnreadableColumnIsNotSearchedForHistory(t *testing.T) {
	asInLastRelease(t, everyServer, onMariaDB, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, published_at DATETIME, " + legacyEvent)
		r.set("relay.after_send", "delete")
		r.restrictTo("SELECT (id, event_id, aggregate_id, payload), INSERT (published_at), DELETE")
		r.exec("INSERT INTO outbox_events (event_id, payload) VALUES ('e1', '{}')")
		r.requireRelayed("e1")
		// The same holds with a computed field.
		r.exec("INSERT INTO outbox_events (event_id, payload) VALUES ('e2', '{}')")
		r.ok("run", "--dry-run", "--set", "outbox.columns.event_type==Paid")
	})
}

func TestSetup_SchemaApplyNeedsNoNewPrivileges(t *testing.T) {
	t.Parallel()
	for name, privileges := range map[string]string{"none on the companion": "", "only SELECT": "SELECT"} {
		t.Run(name, func(t *testing.T) {
			asInLastRelease(t, everyServer, map[string]string{"": onPostgres}[privileges], func(t *testing.T, r *rig) {
				r.jobsTable()
				r.ok("schema", "apply")
				account := r.unprivilegedUser()
				r.grant("SELECT, DELETE", "jobs", account)
				if privileges != "" {
					r.grant(privileges, "jobs_postrider", account)
				}
				r.exec("INSERT INTO jobs (event_id, payload) VALUES ('e1', '{}')")
				r.requireRelayed("e1")
			})
		})
	}
}

// jobsTable has an integer id and no status.
func (r *rig) jobsTable() {
	r.table = "jobs"
	r.legacyTable("id SERIAL, aggregate_type TEXT, event_type TEXT, topic TEXT, " + legacyEvent)
	r.set("outbox.table", "jobs")
	r.set("relay.after_send", "delete")
}

func TestSetup_CompanionWithFailuresIsNeverIgnored(t *testing.T) {
	onlyOn(t, everyServer, func(t *testing.T, r *rig) {
		r.jobsTable()
		r.ok("schema", "apply")
		eventTable{rig: r}.write("dead!")
		r.drainLog()
		account := r.unprivilegedUser()
		r.grant("SELECT, DELETE", "jobs", account)
		if !r.isPostgres() { // MySQL hides a table from a user without any privilege on it
			r.grant("SELECT", "jobs_postrider", account)
		}
		require.Regexp(t, "GRANT .*jobs_postrider", r.refusedStart())
	})
}

func TestSetup_StatusListStaysAList(t *testing.T) {
	onlyOn(t, []string{onSQLite, onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, " + legacyEvent + ", " + legacyState)
		r.set("outbox.states.new", "NEW, RETRY, null")
		r.exec("INSERT INTO outbox_events (event_id, payload, status) VALUES ('e1', '{}', 'NEW'), ('e2', '{}', 'RETRY'), ('e3', '{}', NULL)")
		if r.server != onSQLite {
			r.restrictTo("SELECT, UPDATE")
			require.Contains(t, r.refusedStart(), "outbox_events_postrider")
			r.set("database.url", r.url)
		}
		r.requireRelayed("e1", "e2", "e3")
	})
}

func TestSetup_ColumnNamesThatLookLikeExpressions(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ key, name, always string }{
		{"message_key", "order, no", onPostgres}, {"message_key", "=key", ""}, {"message_key", "text(key)", ""},
		{"message_key", "body$.key", ""}, {"message_key", " key", ""}, {"last_error", "error, last", onSQLite}, {"id", "row, no", ""},
	} {
		t.Run(c.key+" "+c.name, func(t *testing.T) {
			asInLastRelease(t, everyDatabase, c.always, func(t *testing.T, r *rig) {
				r.legacyTable("id SERIAL, event_id VARCHAR(64) UNIQUE, message_key VARCHAR(9) DEFAULT 'k', payload TEXT, last_error TEXT, " + legacyState)
				r.exec("ALTER TABLE outbox_events RENAME COLUMN " + c.key + " TO " + r.quoted(c.name))
				r.set("outbox.columns."+c.key, c.name)
				r.exec("INSERT INTO outbox_events (event_id, payload) VALUES ('e1', '{}')")
				r.ok("schema", "apply", "--only", "inbox")
				r.restrictTo("SELECT, UPDATE")
				r.requireRelayed("e1")
			})
		})
	}
}

func TestSetup_ColumnFilledOnInsertIsNoHistory(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ column, always string }{
		"time":        {"published_at TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP", onPostgres},
		"mapped time": {"sent_at TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP", ""},
		"flag":        {"published BOOLEAN DEFAULT TRUE", ""},
		"status":      {"state VARCHAR(16) DEFAULT 'published'", onMariaDB},
	} {
		t.Run(name, func(t *testing.T) {
			asInLastRelease(t, everyDatabase, c.always, func(t *testing.T, r *rig) {
				r.legacyTable("id SERIAL, " + legacyEvent + ", " + c.column)
				r.set("relay.after_send", "delete")
				r.exec("INSERT INTO outbox_events (event_id, payload) VALUES ('e1', '{}')")
				// The same holds with a computed field.
				r.ok("status", "--set", "outbox.columns.event_type==Paid")
				r.requireRelayed("e1")
			})
		})
	}
}

func TestSetup_HistoryIsFoundDespiteADefault(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ column, values string }{
		"writers override it": {"published_at TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP", "('e1', '2024-01-01 10:00:00'), ('e2', NULL)"},
		"zero time":           {"published_at DATETIME DEFAULT '1970-01-01 00:00:00'", "('e1', '2024-01-01 10:00:00')"},
		"flag":                {"published BOOLEAN DEFAULT FALSE", "('e1', TRUE)"},
		"overridden flag":     {"published BOOLEAN DEFAULT TRUE", "('e1', TRUE), ('e2', FALSE)"},
	} {
		t.Run(name, func(t *testing.T) {
			onlyOn(t, []string{onSQLite, onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
				r.legacyTable("id SERIAL, " + legacyEvent + ", " + c.column)
				r.set("relay.after_send", "delete")
				r.exec("INSERT INTO outbox_events (event_id, " + strings.Fields(c.column)[0] + ") VALUES " + c.values)
				require.Contains(t, r.refusedStart(), "published again")
			})
		})
	}
}
