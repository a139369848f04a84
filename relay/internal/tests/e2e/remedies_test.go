package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// legacyTable creates a table and maps only the columns that have a standard name. SERIAL, DATETIME and BYTES
// are translated for the database.
func (r *rig) legacyTable(columns string) {
	types := []string{"SERIAL", "BIGINT AUTO_INCREMENT PRIMARY KEY", "BYTES", "VARBINARY(64)"}
	if r.isPostgres() {
		types = []string{"SERIAL", "BIGSERIAL PRIMARY KEY", "BYTES", "BYTEA", "DATETIME", "TIMESTAMP"}
	} else if r.server == onSQLite {
		types = []string{"SERIAL", "INTEGER PRIMARY KEY", "BYTES", "BLOB"}
	}
	r.exec("CREATE TABLE " + r.table + " (" + strings.NewReplacer(types...).Replace(columns) + ")")
	r.set("outbox.preset", "article-postgres")
	for _, f := range mapping.Logical(&event.Columns{}) {
		if f.Name != "content_type" && !regexp.MustCompile(`\b`+f.Name+` `).MatchString(columns) { // no preset maps it
			r.set("outbox.columns."+f.Name, "-")
		}
	}
	if !strings.Contains(columns, "event_id") {
		r.set("outbox.columns.event_id", "id")
	}
}

const (
	legacyEvent = "event_id VARCHAR(64) UNIQUE, aggregate_id VARCHAR(64) DEFAULT 'k', payload TEXT"
	legacyState = "status VARCHAR(16) DEFAULT 'NEW', retry_count INT DEFAULT 0, next_retry_at DATETIME"
)

// drainLog relays everything that is due and returns the log.
func (r *rig) drainLog() string {
	r.t.Helper()
	_, log, code := r.run("run", "--until-drained")
	require.Zero(r.t, code)
	return log
}

// refusedStart returns the output of a relay that must refuse to start.
func (r *rig) refusedStart() string {
	r.t.Helper()
	_, log, code := r.run("run", "--until-drained")
	require.NotZero(r.t, code)
	return log
}

// followAdvice runs the statements and applies the settings in the last line of log that contains subject.
func (r *rig) followAdvice(log, subject string) {
	r.t.Helper()
	log = strings.ReplaceAll(log, "\n  ", "; ") // remedies are indented below their cause
	lines := slices.DeleteFunc(strings.Split(log, "\n"), func(line string) bool { return !strings.Contains(line, subject) })
	require.NotEmpty(r.t, lines, "no line about %s", subject)
	advice := lines[len(lines)-1]
	var entry struct{ Error, Warning, Notice string }
	if json.Unmarshal([]byte(advice), &entry) == nil {
		advice = entry.Error + entry.Warning + entry.Notice
	}
	statements := regexp.MustCompile(`[:;] ((?:ALTER|CREATE|GRANT|SELECT|UPDATE) [^;]+)`).FindAllStringSubmatch(advice, -1)
	settings := regexp.MustCompile(`((?:outbox|relay)\.[a-z_.]+): ([\w-]+)`).FindAllStringSubmatch(advice, -1)
	require.NotZero(r.t, len(statements)+len(settings), advice)
	for _, m := range statements {
		r.exec(m[1])
	}
	for _, m := range settings {
		r.set(m[1], m[2])
	}
}

// unprivilegedUser makes the commands log in as a new user, whose name is r.name.
func (r *rig) unprivilegedUser() (account string) {
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	if account = r.name; r.isPostgres() {
		r.exec("CREATE ROLE " + account + " LOGIN PASSWORD 'pw'")
		r.t.Cleanup(func() { r.exec("DROP OWNED BY " + account + "; DROP ROLE " + account) })
	} else {
		account += "@'" + u.Hostname() + "'"
		r.exec("CREATE USER " + account + " IDENTIFIED BY 'pw'")
		r.t.Cleanup(func() { r.exec("DROP USER " + account) })
	}
	u.User = url.UserPassword(r.name, "pw")
	r.set("database.url", u.String())
	return account
}

// onlyOn runs f on the given servers: the first one always, the others in the full tier.
func onlyOn(t *testing.T, servers []string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for i, server := range servers {
		t.Run(server, func(t *testing.T) {
			if i > 0 {
				tier.Full(t)
			}
			t.Parallel()
			f(t, newRig(t, server))
		})
	}
}

func TestRemedy_KeepsHistory(t *testing.T) {
	t.Parallel()
	const when = "'2024-01-01 10:00:00'"
	for name, c := range map[string]struct{ column, sent, unsent, afterSend, always string }{
		"sent time":         {"sent_at DATETIME", when, "NULL", "mark", onPostgres},
		"sent time, delete": {"sent_at DATETIME", when, "NULL", "delete", onMySQL},
		"zero time":         {"sent_at DATETIME NOT NULL", when, "'1970-01-01 00:00:00'", "mark", ""},
		"unmapped time":     {"published_at DATETIME", when, "NULL", "delete", ""},
		"unmapped flag":     {"processed BOOLEAN", "TRUE", "FALSE", "delete", onSQLite},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{c.always}, func(t *testing.T, r *rig) {
				r.legacyTable("id SERIAL, " + legacyEvent + ", " + c.column)
				column := strings.Fields(c.column)[0]
				r.exec(fmt.Sprintf("INSERT INTO outbox_events (event_id, %s) VALUES ('old', %s), ('e1', %[3]s), ('e2', %[3]s)", column, c.sent, c.unsent))
				r.set("relay.after_send", c.afterSend)
				if c.afterSend == "delete" {
					r.followAdvice(r.refusedStart(), "published again")
				}
				r.set("outbox.states", "{new: false, sent: true, sending: ~, failed: ~, dead: ~}")
				r.drainLog()
				require.Equal(t, map[string][]string{"k": {"e1", "e2"}}, r.published())
				require.Equal(t, 1, r.count("event_id = 'old' AND "+column+" = "+c.sent))
			})
		})
	}
}

func TestRemedy_OrdersBacklogByCreationTime(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB, onPostgres}, func(t *testing.T, r *rig) {
		created := "created_at DATETIME"
		if !r.isPostgres() {
			created += " ON UPDATE CURRENT_TIMESTAMP"
		}
		r.legacyTable("id VARCHAR(36) PRIMARY KEY, aggregate_id VARCHAR(9) DEFAULT 'k', payload TEXT, status VARCHAR(9), " + created)
		const insert = "INSERT INTO outbox_events (id, status, created_at) VALUES "
		r.exec(insert + "('b', 'NEW', '2024-01-04'), ('c', 'NEW', '2024-01-02'), ('d', 'SENT', '2024-01-01'), ('e', 'NEW', '2024-01-03')")
		r.set("outbox.columns.created_at", "-")
		require.Contains(t, r.refusedStart(), "outbox.order_by", "nothing records the backlog's order")
		r.set("outbox.columns.created_at", "created_at")
		r.set("outbox.order_by", "created_at")
		r.exec(insert + "('a', 'NEW', '2024-01-05')")
		r.drainLog()
		require.Equal(t, map[string][]string{"k": {"c", "e", "b", "a"}}, r.published())
		require.Equal(t, 5, r.count("created_at < '2024-02-01'"))
	})
}

func TestRemedy_IDsWithoutSequenceOrStatus(t *testing.T) {
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.legacyTable("id BIGINT NOT NULL, " + legacyEvent)
		r.exec("INSERT INTO outbox_events (id, event_id) VALUES (900, 'e2'), (50, 'e1')")
		r.set("relay.after_send", "delete")
		if !r.isPostgres() {
			r.exec("ALTER TABLE outbox_events ENGINE = MyISAM")
			r.followAdvice(r.refusedStart(), "MyISAM")
		}
		r.followAdvice(r.refusedStart(), "index")
		require.Contains(t, r.refusedStart(), "outbox.order_by: id")
		r.ok("run", "--until-drained", "--set", "outbox.order_by=id")
		r.exec("DROP TABLE outbox_events_postrider") // An outbox that already runs needs no order_by, and so no companion.
		r.start("run")
		r.exec("INSERT INTO outbox_events (id, event_id) VALUES (7, 'e3')")
		r.awaitCount("TRUE", 0)
		require.Equal(t, map[string][]string{"k": {"e1", "e2", "e3"}}, r.published())
	})
}

func TestRemedy_IndexesOnPartitionedTable(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.legacyTable("id BIGINT DEFAULT txid_current(), " + legacyEvent + ", " + legacyState + ") PARTITION BY LIST (event_id")
	r.exec("CREATE TABLE part PARTITION OF outbox_events DEFAULT")
	r.exec("INSERT INTO outbox_events (id, event_id, status) VALUES (1, 'old', 'SENT'), (2, 'e1', 'NEW')")
	r.followAdvice(r.refusedStart(), "has no index")
	r.followAdvice(r.refusedStart(), "sequence")
	r.drainLog()
	require.Equal(t, map[string][]string{"k": {"e1"}}, r.published())
}

func TestRemedy_Privileges(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.exec("UPDATE outbox_events SET status = 'SENT'")
		want := r.insert(3, 1)
		r.unprivilegedUser()
		r.set("relay.after_send", "delete")
		steps := []string{"GRANT SELECT, UPDATE, DELETE"}
		if r.isPostgres() {
			r.exec("REVOKE ALL ON SCHEMA public FROM PUBLIC; DROP INDEX outbox_events_retry_idx; ALTER ROLE " + r.name + " SET default_transaction_read_only = on")
			r.set("outbox.table", `"public".outbox_events`)
			steps = []string{"GRANT USAGE", "ALTER ROLE", "CREATE INDEX"} // The table's grants come with the schema's.
		}
		for _, step := range steps {
			r.followAdvice(r.refusedStart(), step)
		}
		r.drainLog()
		require.Equal(t, want, r.published())
		require.Equal(t, 2, r.count("TRUE"))
	})
}
