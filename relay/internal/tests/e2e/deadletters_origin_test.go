package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// deadLetterOne makes the relay copy e1 to a dead-letter topic, removes the cause, and returns the replay command.
func (r *rig) deadLetterOne() []string {
	dead := r.name + ".dead"
	r.createTopic(dead, 1, nil)
	r.set("relay.retry.dead_letter_topic", dead)
	r.ownTable()
	r.limitRecords("70")
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		VALUES ('e1', 'Order', 'k', 'Created', '{"total": 1}')`)
	r.drainLog()
	r.limitRecords("100000")
	return []string{"deadletters", "replay", "e1", "--to-origin", "--topic", dead}
}

func (r *rig) rewriteConfig(yaml string) {
	require.NoError(r.t, os.WriteFile(filepath.Join(r.dir, "c.yaml"), []byte(yaml), 0o600))
	r.set("config", "c.yaml")
}

func TestReplayToOrigin_RefusesACopyThatDiffersFromTheRecord(t *testing.T) {
	t.Parallel()
	for name, setting := range map[string]string{
		"envelope":        "record: {envelope: json}",
		"CloudEvent":      "record: {profile: cloudevents-structured}",
		"compaction":      "record: {json: compact}",
		"value format":    "record: {value: {format: json-with-schema}}",
		"key format":      "record: {key: {format: json}}",
		"column":          "record: {timestamp: created_at}",
		"partitioner":     "record: {partitioner: crc32}",
		"route key":       `routes: [{match: {event_type: Created}, topic: TOPIC, key: "x-${aggregate_id}"}]`,
		"route partition": "routes: [{match: {event_type: Created}, topic: TOPIC, partition: 0}]",
		"field rules":     "protect: {rules: [{event_type: Created, drop: [total]}]}",
	} {
		for _, knownTo := range []string{"the relay", "the command", "an entry"} {
			if name == "field rules" && knownTo == "the relay" { // the copy is then protected
				continue
			}
			if name == "partitioner" && knownTo == "the relay" { // Only the configuration tells the command about it.
				continue
			}
			t.Run(name+"/known to "+knownTo, func(t *testing.T) {
				if name != "envelope" || knownTo != "an entry" {
					tier.Full(t)
				}
				t.Parallel()
				r := newRig(t, onSQLite)
				setting := strings.Replace(setting, "TOPIC", r.name, 1)
				before, after := "{}", setting
				switch knownTo {
				case "the relay":
					before, after = after, before
				case "an entry":
					after = "outboxes: [{outbox: {name: other, table: other}, topic: other}, " +
						"{outbox: {name: " + r.name + "}, " + setting + "}]"
				}
				r.rewriteConfig(before)
				replay := r.deadLetterOne()
				r.rewriteConfig(after)
				refusal := r.refusal(5, replay...)
				require.Empty(t, r.records())

				r.ok(strings.Fields(regexp.MustCompile(`(--outbox \S+ )?events retry .*`).FindString(refusal))...)
				r.rewriteConfig(setting)
				r.drainLog()
				require.Equal(t, "identical", r.traceOf("e1").Record.State)
			})
		}
	}
}

func TestReplayToOrigin_PublishesAPlainCopyBesideAnOutboxThatConverts(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, profile := range []string{"postrider", "debezium", "cloudevents-binary"} {
		t.Run(profile, func(t *testing.T) {
			r := newRig(t, onSQLite)
			r.set("record.profile", profile)
			replay := r.deadLetterOne()
			r.rewriteConfig("outboxes: [{outbox: {name: other, table: other}, topic: other, record: {json: compact}}, " +
				"{outbox: {name: " + r.name + "}}]")
			r.ok(replay...)
			require.Equal(t, []byte(`{"total": 1}`), r.records()[0].Value)
		})
	}
}
