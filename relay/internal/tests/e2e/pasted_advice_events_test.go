package e2e

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// insertDead writes an event that another program has given up, and one that waits behind it.
func (r *rig) insertDead() {
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload, status, last_error)
		VALUES ('e1', 'Order', 'k', 'T', ?, '{}', 'DEAD', 'timeout'), ('e2', 'Order', 'k', 'T', ?, '{}', 'NEW', NULL)`, r.name, r.name)
}

func TestPastedAdvice_ShowHasARemedyForAnotherProgramsError(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insertDead()
	r.configureByFile()
	require.Contains(t, r.ok("-c", adviceFile, "events", "show", "e2"), "blocked by the older event e1")
	r.pasteCommand(r.ok("-c", adviceFile, "events", "show", "e1"), "events retry", "")
	require.Zero(t, r.count("status = 'DEAD'"))
}

func TestPastedAdvice_ThePlaceholderIsNotTakenForATopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insertDead()
	r.set("relay.create_topics.partitions", "1") // The relay would publish the event to a new topic.
	r.set("relay.create_topics.replication_factor", "1")
	_, refusal, code := r.run("events", "retry", "e1", "--to-topic", "NAME")
	require.Equal(t, 2, code)
	require.Contains(t, refusal, "replace NAME")
	require.Equal(t, 1, r.count("status = 'DEAD' AND topic = '"+r.name+"'"))
}

func TestPastedAdvice_ARedirectedEventHasOnlyCurrentRemedies(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.createMapped(redirectTables["last error"])
	r.redirectOne()
	failAgain := func(status, topic string) {
		r.exec("UPDATE outbox_events SET status = ?, last_error = ?", status,
			"redirected to topic "+topic+": [permanent] UNKNOWN_TOPIC_OR_PARTITION: no such topic (run postrider events retry EVENT_ID)")
	}
	failAgain("DEAD", r.name+"_missing")
	report, _, _ := r.diagnose()
	require.Contains(t, report.Findings[len(report.Findings)-1].Evidence.String(), `no such topic"`, "a remedy without -c and the id is of no use")
	require.Regexp(t, `if the name is wrong, correct the configuration.*--to-topic`, r.finds("events.dead kafka.topic table.index"))

	failAgain("FAILED", r.name)
	r.requireRedirected(1)
	for _, command := range [][]string{{"events", "show", "e1"}, {"events", "list", "--status", "SENT"}, {"trace", "e1"}} {
		require.NotContains(t, r.ok(command...), "events retry", "the event has been sent")
	}
}

func TestPastedAdvice_TheAPIGivesTheConfigurationWithoutAddresses(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.configureByFile()
	r.insert(1, 1)
	const stored = "[permanent] TOO_LARGE: too large (run postrider events retry EVENT_ID)"
	r.exec("UPDATE outbox_events SET status = 'DEAD', last_error = ?", stored)
	remedies := func(args ...string) []string {
		api := r.startActionsAPI(append(args, "-c", adviceFile)...)
		defer api.stop()
		var event struct {
			Waiting string
			Row     map[string]any
		}
		var failures struct{ Causes []struct{ Remedy string } }
		r.await("the console to connect", func() bool {
			api.read("event?id=e1", &event)
			api.read("failures", &failures)
			return event.Waiting != "" && len(failures.Causes) == 1
		})
		require.Equal(t, stored, event.Row["last_error"])
		return []string{event.Waiting, strings.ReplaceAll(failures.Causes[0].Remedy, "EVENT_ID", "e1")}
	}
	for _, remedy := range remedies("--set", "database.url="+r.url, "--bootstrap-servers", r.brokers, "--set", "outbox.table=outbox_events") {
		require.Contains(t, remedy,
			"postrider -c 'my relay.yaml' --set database.url=DATABASE_URL --set outbox.table=outbox_events --bootstrap-servers BOOTSTRAP_SERVERS events retry e1")
	}
	for _, remedy := range remedies() {
		r.pasteCommand(remedy, "events retry", "")
		require.Zero(t, r.count("status = 'DEAD'"))
		r.exec("UPDATE outbox_events SET status = 'DEAD'")
	}
}
