package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func (r *rig) insertWithCredentials(id, topic string) {
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload, headers)
		VALUES ('%s', 'Order', 'k%[1]s', 'Paid', '%s', '{}', '{"Authorization": "SECRET", "ce_secret": "SECRET", "tenant": "north"}')`, id, topic))
}

// An older relay published what this one does only with record.headers.allow.
const publishCredentials = "--set=record.headers.allow=[authorization, ce_secret]"

func TestCredentialHeaders_OlderRecordsStillMatchTheirRows(t *testing.T) {
	t.Parallel()
	for _, format := range []string{"profile=postrider", "profile=debezium", "profile=cloudevents-structured", "envelope=eventuate"} {
		t.Run(format, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onSQLite)
			r.ownTable()
			r.useSettings("record." + format)
			r.insertWithCredentials("old", r.name)
			r.ok("run", "--until-drained", publishCredentials)
			r.insertWithCredentials("new", r.name)
			r.ok("run", "--until-drained")
			require.Len(t, r.records(), 2)
			for _, record := range r.records() {
				text := fmt.Sprintf("%s %s", record.Headers, record.Value)
				require.Contains(t, text, "north")
				if string(record.Key) == "kold" {
					require.Contains(t, text, "SECRET")
				} else {
					require.NotContains(t, text, "SECRET")
				}
			}
			require.EqualValues(t, 2, r.verifyReport(0).Checked)
			require.Equal(t, "identical", r.traceOf("old").Record.State)
			require.Regexp(t, `"identical": 2`, r.ok("compare", "-o", "json"))

			r.exec(`UPDATE outbox_events SET payload = '{"n": 1}'`)
			require.EqualValues(t, 2, r.verifyReport(3).Totals.Altered)
			stdout, stderr, code := r.run("compare")
			require.Equal(t, 3, code)
			require.NotContains(t, stdout+stderr, "SECRET")
		})
	}
}

func TestCredentialHeaders_LeaveNeitherByTheDeadLetterTopicNorByItsReplay(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	dead := r.name + "-dead"
	r.createTopic(dead, 1, nil)
	r.set("relay.retry.dead_letter_topic", dead)
	r.insertWithCredentials("old", "b/ad")
	r.run("run", "--until-drained", publishCredentials)
	r.insertWithCredentials("new", "b/ad")
	r.run("run", "--until-drained")
	copies := r.recordsIn(dead)
	require.Len(t, copies, 2)
	require.Equal(t, "SECRET", header(copies[0], "Authorization"))
	require.NotContains(t, fmt.Sprintf("%s", copies[1].Headers), "SECRET")

	stdout, stderr, code := r.run("deadletters", "replay", "old", "--topic", dead, "--yes")
	require.NotZero(t, code)
	require.Contains(t, stdout+stderr, "has a credential")
}

func TestCredentialHeaders_AreAllowedOnlyByName(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	require.Contains(t, r.refusal(3, "config", "validate", `--set=record.headers.allow=["*"]`), "list each header by its whole name")
}
