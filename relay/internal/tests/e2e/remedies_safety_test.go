package e2e

import (
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// statementIn returns the first SQL that a remedy offers, up to the end of its line.
func statementIn(t *testing.T, remedy string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)(?:^ *|: )((?:ALTER|GRANT|SELECT|UPDATE) .*)`).FindStringSubmatch(remedy)
	require.NotNil(t, m, remedy)
	return strings.TrimSuffix(m[1], ";")
}

func TestRemedy_CharacterSetConversionTruncatesNothing(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, event_id VARCHAR(64) UNIQUE, aggregate_id CHAR(9) CHARACTER SET ascii, payload TEXT CHARACTER SET latin1, " +
			legacyState + ", KEY (status, id)")
		r.exec("INSERT INTO outbox_events (event_id, payload) VALUES ('e1', REPEAT('é', 60000))")
		r.exec("SET sql_mode = ''; " + statementIn(t, r.finds("table.warning", "--ignore", "events.stalled")) + "; SET sql_mode = DEFAULT")
		require.Equal(t, 1, r.count("CHAR_LENGTH(payload) = 60000"))
		r.finds("", "--ignore", "events.stalled")
	})
}

func TestRemedy_ReadOnlyDatabaseStaysReadOnly(t *testing.T) {
	onlyOn(t, []string{onPostgres, onPostgresNewest}, func(t *testing.T, r *rig) {
		r.ownTable()
		user := r.unprivilegedUser()
		r.exec("GRANT ALL ON ALL TABLES IN SCHEMA public TO " + user)
		r.exec("ALTER ROLE " + user + " IN DATABASE " + r.name + " SET default_transaction_read_only = on")
		r.exec("ALTER DATABASE " + r.name + " SET default_transaction_read_only = on")
		r.exec(statementIn(t, r.refusedStart()))
		log := r.refusedStart()
		require.Contains(t, log, "read-only")
		require.NotContains(t, log, "ALTER ROLE")
		r.exec("ALTER DATABASE " + r.name + " RESET default_transaction_read_only")
		r.drainLog()
	})
}

func TestRemedy_GrantsNothingOnOtherTables(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.unprivilegedUser()
		r.exec(statementIn(t, r.refusedStart()))
		r.drainLog()
		require.Contains(t, r.finds("inbox.table", "--inbox"), "grant")
	})
}

func TestRemedy_PostponedEventsThatSettledMeanwhileAreLeftAlone(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(3, 3)
		r.exec("UPDATE outbox_events SET status = 'FAILED', next_retry_at = " + r.inYear(2100))
		statement := statementIn(t, r.finds("events.postponed"))
		r.exec("UPDATE outbox_events SET status = 'DEAD' WHERE id = 1")
		r.exec("UPDATE outbox_events SET status = 'SENT', next_retry_at = NULL WHERE id = 2")
		r.exec(statement)
		require.Equal(t, 1, r.count("next_retry_at < "+r.inYear(2099)))
		require.Equal(t, 1, r.count("next_retry_at < "+r.inYear(2099)+" AND id = 3"))
	})
}

func TestRemedy_PostponedEventsOfAMappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		created := "created_at DATETIME"
		if r.server == onMySQL || r.server == onMariaDB {
			created += " ON UPDATE CURRENT_TIMESTAMP"
		}
		r.legacyTable("id VARCHAR(9) PRIMARY KEY, aggregate_id VARCHAR(9), payload TEXT, status VARCHAR(9), next_retry_at DATETIME, " + created)
		r.exec(fmt.Sprintf("INSERT INTO outbox_events VALUES ('a', 'k', '', 'FAILED', %s, %s), ('b', 'k', '', 'FAILED', %[1]s, %[2]s)", r.inYear(2036), r.inYear(2020)))
		r.set("outbox.order_by", "created_at")
		r.drainLog() // creates the companion table
		report, _, _ := r.diagnose()
		i := slices.IndexFunc(report.Findings, func(f preflight.Finding) bool { return f.ID == "events.postponed" })
		require.GreaterOrEqual(t, i, 0, "%+v", report)
		r.exec("UPDATE outbox_events SET status = 'SENT' WHERE id = 'a'")
		r.exec(statementIn(t, strings.Join(diagnosis.Strings(report.Findings[i].Fix), "\n")))
		require.Equal(t, 1, r.count("next_retry_at < "+r.inYear(2035)))
		require.Equal(t, 1, r.count("id = 'b' AND created_at = "+r.inYear(2020)), "the column orders the events")
		r.start("run") // MySQL rounds the new time to a whole second, which may be the next one.
		r.awaitCount("id = 'b' AND status = 'SENT'", 1)
		require.Equal(t, map[string][]string{"k": {"b"}}, r.published())
	})
}

func TestRemedy_EndsNoLaterTransactionOfTheSession(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres, onPostgresNewest}, func(t *testing.T, r *rig) {
		r.ownTable()
		session, err := r.db.Conn(t.Context())
		require.NoError(t, err)
		defer session.Close()
		run := func(statements string) {
			_, err := session.ExecContext(t.Context(), statements)
			require.NoError(t, err)
		}
		run("BEGIN; SELECT txid_current()")
		r.await("the transaction to be reported", func() bool { _, _, code := r.diagnose("--max-age", "1s"); return code == 3 })
		statement := statementIn(t, r.finds("database.long-transaction", "--max-age", "1s"))
		run("COMMIT")
		run("BEGIN; SELECT txid_current()")
		var ended int
		require.NoError(t, r.db.QueryRow("SELECT count(*) FROM ("+statement+") t").Scan(&ended))
		require.Zero(t, ended)
		run("COMMIT")
	})
}

func TestRemedy_LostStatusColumnRepublishesNothing(t *testing.T) {
	onlyOn(t, []string{onPostgres, onPostgresNewest}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.exec("UPDATE outbox_events SET status = 'SENT', sent_at = now()")
		want := r.insert(2, 1)
		r.exec("ALTER TABLE outbox_events DROP COLUMN status")
		_, advice, _ := r.run("schema", "apply")
		r.exec(statementIn(t, advice))
		r.drainLog()
		require.Equal(t, want, r.published())

		r.exec("ALTER TABLE outbox_events RENAME COLUMN event_type TO kind")
		_, advice, _ = r.run("schema", "apply")
		require.Contains(t, advice, "rename it back")
		require.NotContains(t, advice, "ALTER TABLE", "writers fail once the table is renamed")
	})
}

func TestRemedy_LanesResetNamesTheOutboxThatItWouldDisplace(t *testing.T) {
	onlyOn(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.set("relay.lanes", "2")
		r.ownTable()
		r.drainLog()
		_, stderr, _ := r.run("lanes", "reset", "--dry-run")
		require.NotContains(t, stderr, "warning")

		r.set("outbox.table", "second")
		r.ownTable()
		require.NotContains(t, r.refusedStart(), "--yes")
		_, stderr, _ = r.run("lanes", "reset", "--dry-run")
		require.Regexp(t, `warning: .*outbox_events.*another outbox`, stderr)
	})
}

func TestRemedy_RowIDSurvivesTheShell(t *testing.T) {
	onlyOn(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.legacyTable("id VARCHAR(64) PRIMARY KEY, aggregate_id VARCHAR(9), payload TEXT, status VARCHAR(9), created_at DATETIME")
		const id = "a $(echo b); echo c"
		r.exec(fmt.Sprintf("INSERT INTO outbox_events VALUES ('%s', 'k', '', 'NEW', %s), ('z', 'k', '', 'NEW', %s)", id, r.inYear(2020), r.inYear(2021)))
		_, stderr, _ := r.run("events", "list", "--limit", "1")
		_, word, found := strings.Cut(stderr, "--after ")
		require.True(t, found, stderr)
		read, err := exec.CommandContext(t.Context(), "sh", "-c", "printf %s "+word).Output()
		require.NoError(t, err)
		require.Equal(t, id, string(read))
	})
}

func TestRemedy_SourceDropCanKeepThePublishedRows(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.legacyTable("id SERIAL, aggregate_type TEXT, event_type TEXT, " + legacyEvent)
		r.insert(2, 1)
		r.drain("--set=relay.snapshot=initial")
		r.insert(1, 1)
		r.refuses("outbox.columns.sent_at", "source", "drop", "--yes")
		r.exec("ALTER TABLE outbox_events ADD sent_at TIMESTAMP NULL")
		r.set("outbox.columns.sent_at", "sent_at")
		r.ok("source", "drop", "--yes")
		r.set("relay.after_send", "mark")
		r.ok("lanes", "reset", "--yes")
		r.drain()
		r.requirePublished("e1 e2 e3")
		require.Equal(t, 3, r.count("sent_at IS NOT NULL"))
	})
}
