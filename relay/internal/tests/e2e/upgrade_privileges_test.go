package e2e

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var grantStatement = regexp.MustCompile(`GRANT [^;\n]+? TO ("\w+"|'\w+'@'[^']+')`)

// grantUntilAccepted gives the user what the rig's release asks for, until a command succeeds.
func (r *rig) grantUntilAccepted(args ...string) {
	r.t.Helper()
	for range 6 {
		_, stderr, code := r.run(args...)
		if code == 0 {
			return
		}
		grants := grantStatement.FindAllString(strings.ReplaceAll(stderr, `\"`, `"`), -1)
		require.NotEmpty(r.t, grants, stderr)
		for _, grant := range grants {
			r.exec(grant)
		}
	}
	r.t.Fatalf("the grants that %s asks for do not suffice", args)
}

// grantAsDocumented runs the statements in files of the rig's release that give a relay privileges.
func (r *rig) grantAsDocumented(account string, files ...string) {
	r.t.Helper()
	names := strings.NewReplacer("postrider_relay", account, "'relay'@'%'", account, " relay", " "+account, "shop", r.name)
	for _, file := range files {
		statements := regexp.MustCompile(`(?m)^(GRANT|ALTER ROLE) [^;]+;`).FindAllString(r.documentedFor(file), -1)
		require.NotEmpty(r.t, statements, file)
		for _, statement := range statements {
			r.exec(names.Replace(statement))
		}
	}
}

// documentedFor returns a file of the rig's release, or its part for the rig's database.
func (r *rig) documentedFor(file string) string {
	postgres, mysql, divided := strings.Cut(r.release.file(r.t, file), "## MySQL")
	if divided && !r.isPostgres() {
		return mysql
	}
	return postgres
}

// forDatabase fills in the name that a release's files use for the rig's database.
func (r *rig) forDatabase(pattern string) string {
	if r.isPostgres() {
		return strings.Replace(pattern, "*", "postgres", 1)
	}
	return strings.Replace(pattern, "*", "mysql", 1)
}

func TestUpgrade_NeedsNoFurtherPrivileges(t *testing.T) {
	t.Parallel()
	own := func(r *rig) eventTable { r.ownTable(); return eventTable{rig: r} }
	mapped := func(r *rig) eventTable {
		table := mappedKeys["uuid"].create(r)
		r.ok("schema", "apply")
		return table
	}
	logOnly := func(r *rig) eventTable {
		r.useLogOnly()
		r.ownTable()
		r.drainLog() // an administrator creates the publication
		return eventTable{rig: r, repair: "outbox_events_parked"}
	}
	for name, c := range map[string]struct {
		always string
		create func(*rig) eventTable
		grant  func(r *rig, account string) // before what the release's errors ask for
	}{
		"own table": {"", own, nil},
		"renamed column": {"", func(r *rig) eventTable {
			r.legacyTable("id SERIAL, aggregate_type TEXT, event_type TEXT, topic TEXT, last_error TEXT, sent_at DATETIME, tries INT DEFAULT 0, " + legacyEvent + ", " + legacyState)
			r.set("outbox.columns.retry_count", "tries")
			return eventTable{rig: r}
		}, nil},
		"shipped grants": {onPostgres, own, func(r *rig, account string) { r.grantAsDocumented(account, r.forDatabase("deploy/grants/*.sql")) }},
		"mapped table":   {"", mapped, nil},
		"mapped columns": {"", mapped, func(r *rig, account string) {
			r.exec("ALTER TABLE outbox_events ADD secret TEXT")
			r.grant("SELECT (n, k, event_id, aggregate_type, aggregate_id, event_type, topic, payload, sent_at), UPDATE (sent_at)", r.table, account)
			r.grant("SELECT, INSERT, UPDATE, DELETE", "outbox_events_postrider", account)
		}},
		"tailing": {"", func(r *rig) eventTable {
			r.set("relay.source", "tail")
			r.ownTable()
			r.drainLog()
			return eventTable{rig: r}
		}, func(r *rig, account string) {
			r.grantAsDocumented(account, r.forDatabase("deploy/grants/*.sql"), "docs/relay/tailing.md")
		}},
		"log-only": {onMariaDB, logOnly, func(r *rig, account string) {
			r.grant("SELECT", r.table, account)
			r.grantAsDocumented(account, "docs/relay/log-only.md", "docs/relay/tailing.md")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withLastRelease(t, func(t *testing.T, rel *release) {
				rel.on(t, everyServer, c.always, func(t *testing.T, r *rig) {
					table := c.create(r)
					if r.isPostgres() {
						r.exec("REVOKE CREATE ON SCHEMA public FROM PUBLIC; REVOKE TEMPORARY ON DATABASE " + r.name + " FROM PUBLIC")
					}
					account := r.unprivilegedUser()
					if c.grant != nil {
						c.grant(r, account)
					} else {
						r.grant("SELECT", r.table, account)
						r.grantUntilAccepted("status")
						r.requireReadable()
					}
					r.grantUntilAccepted("run", "--until-drained")
					table.leaveFailures()
					r.upgrade(unsentEvents)
					r.ok("status")
					table.requireResumed()
					require.NotRegexp(t, "GRANT|denied", r.drainLog())
					r.requirePrunable(account, table.repair == "")
				})
			})
		})
	}
}

// requireReadable checks that the checkout's binary can look at the outbox.
func (r *rig) requireReadable() {
	defer func(rel *release) { r.release = rel }(r.release)
	r.release = nil
	r.ok("status")
	r.ok("events", "list")
}

// requirePrunable checks that retention needs only DELETE in addition.
func (r *rig) requirePrunable(account string, marksRows bool) {
	r.grant("DELETE", r.table, account)
	r.set("retention.sent", "1d")
	r.exec("UPDATE outbox_events SET sent_at = " + yearsAgo + " WHERE event_id = 'e1' AND sent_at IS NOT NULL")
	if pruned := r.pruned("--yes"); marksRows {
		require.Equal(r.t, 1, pruned)
	}
}
