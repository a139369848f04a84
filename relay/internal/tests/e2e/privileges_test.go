package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// pasteRefusal runs a command that must be denied, and pastes the SQL that it prints.
func (r *rig) pasteRefusal(command string) (printed string) {
	r.t.Helper()
	stdout, stderr, code := r.run(strings.Fields(command)...)
	_, refusal, _ := strings.Cut("\n"+stderr, "\npostrider: ")
	if printed = stdout + refusal; command != "doctor" {
		require.Equal(r.t, 7, code, printed)
	}
	require.NotContains(r.t, printed, "<table>")
	_, remedies, _ := strings.Cut(printed, "\n") // The cause may quote a statement's name.
	r.pasteSQL(remedies)
	return printed
}

func TestPrivileges_DoNotChangeWhichTableAnOutboxIs(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, change := range []string{"gained", "lost"} {
		t.Run(change, func(t *testing.T) {
			onlyOn(t, []string{onMySQL, onPostgres}, func(t *testing.T, r *rig) {
				r.ownTable()
				r.ok("schema", "apply", "--set=relay.source=tail", "--set=relay.after_send=leave")
				account := r.unprivilegedUser()
				for _, table := range []string{"outbox_events", "outbox_events_parked", "outbox_events_parked_state"} {
					r.grant("SELECT, INSERT, UPDATE, DELETE", table, account)
				}
				privilege := "SELECT ON postrider_schema"
				if r.isPostgres() {
					privilege = "EXECUTE ON FUNCTION pg_control_system"
					r.exec("REVOKE " + privilege + " FROM PUBLIC; ALTER ROLE " + account + " REPLICATION; ALTER TABLE outbox_events OWNER TO " + account)
					r.exec("GRANT CREATE ON DATABASE " + r.name + " TO " + account)
				} else {
					r.grant("REPLICATION CLIENT, REPLICATION SLAVE", "*.*", account)
				}
				statement := "GRANT " + privilege + " TO " + account
				if change == "lost" {
					r.exec(statement)
					statement = "REVOKE " + privilege + " FROM " + account
				}
				want := r.insert(1, 1)
				r.drainLog()
				r.exec(statement)
				_, warning, _ := r.run("lanes", "reset", "--dry-run")
				require.NotContains(t, warning, "is bound to")
				r.useLogOnly()
				r.ok("mode", "apply", "--yes")
				want = followedBy(want, r.insert(1, 1))
				r.drainLog()
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestPrivileges_ARepairNamesWhatItLacks(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"own table", "companion, topic column", "log-only"} {
		t.Run(kind, func(t *testing.T) {
			onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
				if kind != "own table" {
					tier.Full(t)
				}
				r.createMisrouted(kind)
				r.ok("schema", "apply", "--only", "audit")
				r.set("kafka.max.request.size", "2000")
				r.insert(1, 1)
				logOps{r}.insertLarge()
				r.drainLog()
				account := r.unprivilegedUser()
				r.grant("SELECT", "outbox_events", account)
				const marks = "UPDATE (status, retry_count, next_retry_at, last_error, updated_at, sent_at, kafka_topic, kafka_partition, kafka_offset)"
				switch kind {
				case "own table":
					r.grant(marks, "outbox_events", account)
				case "log-only":
					r.grant("SELECT, "+marks, "outbox_events_parked", account)
					r.grant("SELECT", "outbox_events_parked_state", account)
					if r.isPostgres() {
						r.exec("ALTER ROLE " + account + " REPLICATION")
					} else {
						r.grant("REPLICATION CLIENT, REPLICATION SLAVE", "*.*", account)
					}
				default:
					r.grant("UPDATE (sent_at)", "outbox_events", account)
					r.grant("SELECT, INSERT, UPDATE, DELETE", "outbox_events_postrider", account)
				}
				r.pasteRefusal("events audit")
				r.grant("INSERT, UPDATE", "outbox_audit", account)
				commands := []string{"events retry e2 --to-topic " + r.name}
				if kind != "companion, topic column" { // Its companion holds the replay's header.
					commands = append(commands, "events replay e1 --yes")
				}
				for _, command := range commands {
					require.NotRegexp(t, `UPDATE ON \S*outbox_events\W`, r.pasteRefusal(command), "more than the columns that it writes")
					require.Regexp(t, `^1 `, r.ok(strings.Fields(command)...))
				}
			})
		})
	}
}

func TestPrivileges_OnePasteCoversWhatCannotBeInspected(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	hideSchema := func(r *rig, _ string) { r.exec("REVOKE ALL ON SCHEMA public FROM PUBLIC") }
	hideNamedSchema := func(r *rig, account string) {
		hideSchema(r, account)
		r.set("outbox.table", "public.outbox_events")
	}
	onlyParked := func(r *rig, account string) {
		r.grant("SELECT, INSERT, UPDATE, DELETE", "outbox_events_parked", account)
		r.grant("SELECT, INSERT, UPDATE", "outbox_events_parked_state", account)
	}
	onlyOutbox := func(r *rig, account string) { r.grant("SELECT, UPDATE", "outbox_events", account) }
	for name, c := range map[string]struct {
		kind    string
		servers []string
		limit   func(r *rig, account string)
	}{
		"schema":                 {"own table", []string{onPostgres}, hideSchema},
		"named schema":           {"companion", []string{onPostgres}, hideNamedSchema},
		"log-only, schema":       {"log-only", []string{onPostgres}, hideSchema},
		"log-only, named schema": {"log-only", []string{onPostgres}, hideNamedSchema},
		"companion":              {"companion", []string{onMySQL}, onlyOutbox},
		"companion, database":    {"companion", []string{onMariaDB}, func(*rig, string) {}},
		"log-only, snapshot":     {"log-only", []string{onPostgres, onMySQL}, onlyParked},
		"log-only, database":     {"log-only", []string{onMySQL}, func(*rig, string) {}},
	} {
		for _, command := range []string{"doctor", "run --until-drained"} {
			t.Run(name+"/"+command, func(t *testing.T) {
				onlyOn(t, c.servers, func(t *testing.T, r *rig) {
					r.createMisrouted(c.kind)
					want := r.insert(1, 1)
					c.limit(r, r.unprivilegedUser())
					r.dropSlotsAtEnd()
					r.pasteRefusal(command)
					r.drainLog()
					require.Equal(t, want, r.published())
				})
			})
		}
	}
}
