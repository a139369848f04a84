package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFieldRules_ANearMissIsDeadUntilTheRuleNamesIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("relay.retry.dead_letter_topic", r.name+".dead")
	r.createTopic(r.name+".dead", 1, nil)
	r.set("protect.rules", `[{event_type: Paid, mask: card_number}]`)
	r.insertPaid("e1", "k1", `{"cardNumber": "SECRET"}`)
	r.insertPaid("e2", "k2", `{"total": 1}`)
	stdout, stderr, _ := r.run("run", "--until-drained")
	require.Len(t, r.records(), 1)
	require.Len(t, r.deadLetterRecords(), 1)
	shown := r.ok("events", "show", "e1", "--payload")
	require.Regexp(t, `DEAD(?s).*\$\.card_number.*\$\.cardNumber.*exact: true`, shown)
	traced, _, _ := r.run("trace", "e1")
	dead := r.deadLetterRecords()[0]
	require.NotContains(t, fmt.Sprintf("%s %s", dead.Headers, dead.Value)+stdout+stderr+shown+traced, "SECRET")

	r.set("protect.rules", `[{event_type: Paid, mask: [card_number, cardNumber]}]`)
	r.ok("events", "retry", "e1", "--yes")
	r.ok("run", "--until-drained")
	require.Len(t, r.records(), 2)
	for _, record := range r.records() {
		require.NotContains(t, string(record.Value), "SECRET")
	}
}

func TestFieldRules_ChecksOfANearMissThatWasPublishedDoNotShowIt(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insertPaid("e1", "k", `{"cardNumber": "SECRET"}`)
	r.ok("run", "--until-drained")
	r.set("protect.rules", `[{event_type: Paid, mask: card_number}]`)
	for _, command := range [][]string{{"verify"}, {"trace", "e1"}, {"compare"}} {
		stdout, stderr, _ := r.run(command...)
		require.Contains(t, stdout+stderr, "$.cardNumber", command)
		require.NotContains(t, stdout+stderr, "SECRET", command)
	}
}
