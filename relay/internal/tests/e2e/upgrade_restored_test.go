package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSetup_TriggerThatOnlyMentionsADelete(t *testing.T) {
	asInLastRelease(t, everyDatabase, onSQLite, func(t *testing.T, r *rig) {
		r.ownTable()
		r.exec("CREATE TABLE copies (id BIGINT, note TEXT)")
		r.onDelete(`-- keep a copy on every delete from the outbox
			INSERT INTO copies /* don't delete from copies */ VALUES (OLD.id, 'the relay''s delete from the outbox');`)
		r.set("relay.after_send", "delete")
		want := r.insert(2, 1)
		r.drainLog()
		require.Equal(t, want, r.published())
		r.table = "copies"
		require.Equal(t, 2, r.count("TRUE"))
	})
}

func TestSetup_DeleteBetweenQuotesAndCommentsIsFound(t *testing.T) {
	onlyOn(t, []string{onMySQL, onMariaDB, onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.exec("CREATE TABLE notes (note TEXT)")
		r.onDelete(`INSERT INTO notes VALUES ('users'' '); DELETE FROM notes; INSERT INTO notes VALUES ('-- users'' ');`)
		r.set("relay.after_send", "delete")
		require.Contains(t, r.refusal(5, "run", "--until-drained"), "rows of notes")
	})
}

// onDelete creates a trigger that runs statements for each row that is deleted from the outbox.
func (r *rig) onDelete(statements string) {
	body := "BEGIN " + statements + " END"
	if r.isPostgres() {
		r.exec("CREATE FUNCTION deleted() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN " + statements + " RETURN OLD; END$$")
		body = "EXECUTE FUNCTION deleted()"
	}
	r.exec("CREATE TRIGGER deleted AFTER DELETE ON outbox_events FOR EACH ROW " + body)
}

func TestSetup_ConsentToCascadeSurvivesARollback(t *testing.T) {
	asInLastRelease(t, everyServer, onPostgres, func(t *testing.T, r *rig) {
		r.set("outbox.cascade", "allow")
		r.ownTable()
		r.insert(2, 1)
		r.backdate("SENT", "id = 1")
		invoices := r.invoices("ON DELETE CASCADE")
		r.exec("INSERT INTO invoices VALUES (2, 2)")
		require.Equal(t, 1, r.pruned("--yes", "--set=retention.sent=7d"))
		r.ok("run", "--until-drained", "--set=relay.after_send=delete")
		require.Zero(t, invoices())
	})
}

func TestSetup_ConsentToCascadeFromTheInboxSurvivesARollback(t *testing.T) {
	asInLastRelease(t, []string{onPostgres}, onPostgres, func(t *testing.T, r *rig) {
		r.ownTable()
		r.table = "payments"
		r.exec("INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ('g', 'e1', " + yearsAgo + ")")
		r.exec("CREATE TABLE payments AS SELECT consumer_group, event_id FROM inbox_events")
		r.exec("ALTER TABLE payments ADD FOREIGN KEY (consumer_group, event_id) " +
			"REFERENCES inbox_events (consumer_group, event_id) ON DELETE CASCADE")
		prune := []string{"inbox", "prune", "--group=g", "--older-than=30d", "--topics", r.briefTopic()}
		r.set("outbox.cascade", "allow")
		r.refusal(5, prune...)
		r.ok(append(prune, "--allow-cascade")...)
		require.Zero(t, r.count("TRUE"))
	})
}

func TestSetup_ResetOfALostPositionTakesTheConfiguredSnapshot(t *testing.T) {
	asInLastRelease(t, everyServer, onPostgres, func(t *testing.T, r *rig) {
		r.useLogOnly()
		r.ownTable()
		r.drainLog()
		want := r.insert(2, 1)
		if r.isPostgres() {
			r.awaitCount("EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND active)", 0)
			r.exec("SELECT pg_drop_replication_slot($1)", logOps{r}.result("source", "show")["slot"])
		} else { // Purging the binlog would affect other tests.
			r.exec("UPDATE outbox_events_parked_state SET seq = seq + 10")
		}
		require.Contains(t, r.refusal(2, "source", "reset", "--yes", "--set=relay.snapshot=never"), "--no-snapshot")
		r.ok("source", "reset", "--yes")
		r.drainLog()
		require.Equal(t, want, r.published())
	})
}

func TestUpgrade_LogOnlyEventsNameTheirRowInEachTable(t *testing.T) {
	eachRelease(t, "mode apply", func(t *testing.T, rel *release) {
		rel.on(t, everyServer, onPostgres, func(t *testing.T, r *rig) {
			r.useLogOnly()
			r.ownTable()
			r.drainLog()
			eventTable{rig: r}.write("a b! c!")
			r.drainLog()
			r.exec("DELETE FROM outbox_events WHERE event_id = 'e3'")
			r.upgrade("events list", "events list --status DEAD", "events show e2")

			for command, want := range map[string][]string{ // id, outbox_id and parked_id
				"events list":               {"1 1 <nil>", "2 2 1", "parked:2 <nil> 2"},
				"events list --key b":       {"2 2 1"},
				"events list --status DEAD": {"1 2 1", "2 <nil> 2"},
				"events show e1":            {"1 1 <nil>"},
				"events show e2":            {"1 2 1"},
			} {
				doc := r.document(command)
				events, isList := doc.([]any)
				if !isList {
					events = []any{doc}
				}
				var got []string
				for _, event := range events {
					e := event.(map[string]any)
					got = append(got, fmt.Sprintf("%v %v %v", e["id"], e["outbox_id"], e["parked_id"]))
				}
				require.Equal(t, want, got, command)
			}
		})
	})
}
