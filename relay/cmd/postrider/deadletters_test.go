package main

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
)

// bury writes letters of group points: event id and key, one after the other.
func (d *desk) bury(t *testing.T, idAndKey ...string) {
	t.Helper()
	c, err := kgo.NewClient(kgo.SeedBrokers(d.kafka), kgo.DisableClientMetrics())
	require.NoError(t, err)
	defer c.Close()
	_, err = kadm.NewClient(c).CreateTopic(t.Context(), 2, 1, nil, "points.dead")
	if err != nil {
		require.ErrorContains(t, err, "TOPIC_ALREADY_EXISTS")
	}
	for i := 0; i < len(idAndKey); i += 2 {
		r := &kgo.Record{Topic: "points.dead", Key: []byte(idAndKey[i+1]), Value: []byte(`{"card":"4111-secret"}`)}
		for name, value := range map[string]string{"event_id": idAndKey[i], "event_type": "OrderCreated", "token": "header-secret",
			"postrider_dead_group": "points", "postrider_dead_topic": "orders", "postrider_dead_partition": "1",
			"postrider_dead_offset": "7", "postrider_dead_class": "permanent", "postrider_dead_reason": "no such account\x1b[2J",
			"postrider_dead_attempts": "3", "postrider_dead_last": "2026-03-01T10:00:05Z"} {
			r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
		}
		require.NoError(t, c.ProduceSync(t.Context(), r).FirstErr())
	}
}

// TestDeadLetters_Walk is the operator's road: what died is listed with its reason, shown, discarded or replayed, and the
// exit codes tell.
func TestDeadLetters_Walk(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.bury(t, "a", "ORD-1", "b", "ORD-1", "c", "ORD-2")

	code, out, errOut := d.do(t, "deadletters", "list", "--group", "points", "-o", "json")
	require.Zero(t, code, errOut)
	var docs []ops.DeadLetter
	require.NoError(t, json.Unmarshal([]byte(out), &docs))
	require.Len(t, docs, 3)
	require.Equal(t, "a", *docs[0].EventID)
	require.Equal(t, "ORD-1", *docs[0].Key)
	require.Equal(t, "open", docs[0].State)
	require.EqualValues(t, 7, *docs[0].Offset)
	code, out, errOut = d.do(t, "deadletters", "list", "--topic", "points.dead", "--limit", "2")
	require.Zero(t, code)
	require.Contains(t, out, "orders[1]@7")
	require.Contains(t, out, `no such account\x1b[2J`, "a reason cannot rewrite the terminal")
	require.Contains(t, errOut, "showing the oldest 2 of 3")
	require.NotContains(t, out, "secret")

	code, out, _ = d.do(t, "deadletters", "show", "--group", "points", "a")
	require.Zero(t, code)
	require.Regexp(t, `(?m)^last attempt +2026-03-01 10:00:05Z$`, out)
	require.NotContains(t, out, "secret", "payload and headers are shown only on demand")
	code, out, _ = d.do(t, "deadletters", "show", "--group", "points", docs[0].Letter, "--payload")
	require.Zero(t, code)
	require.Contains(t, out, `{"card":"4111-secret"}`)
	require.Regexp(t, `(?m)^header token +\*\*\*$`, out)
	code, _, errOut = d.do(t, "deadletters", "show", "--group", "points", "ghost")
	require.Equal(t, exitNotFound, code)
	require.Contains(t, errOut, "dead-letter record ghost: is not in points.dead")

	code, _, errOut = d.do(t, "deadletters", "replay", "--group", "points", "b")
	require.Equal(t, exitConflict, code)
	require.Contains(t, errOut, "(event b): would be replayed before an earlier event with the same key")
	code, _, errOut = d.do(t, "deadletters", "replay", "--group", "points", "--key", "ORD-1")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, "replay 2 records: confirmation required, but stdin is not a terminal\n  add --dry-run to preview\n  add --yes")
	code, out, _ = d.do(t, "deadletters", "replay", "--group", "points", "b", "--with-earlier", "--dry-run")
	require.Zero(t, code)
	require.Regexp(t, `(?m)^POSITION +EVENT ID .*\n.* a +OrderCreated +ORD-1 +permanent .*\n.* b +OrderCreated +ORD-1 .*\n2 records would be replayed to points.replay$`, out)
	code, out, _ = d.do(t, "deadletters", "replay", "--group", "points", "b", "--with-earlier", "--dry-run", "-o", "json")
	require.Zero(t, code)
	var dry actDocument
	require.NoError(t, json.Unmarshal([]byte(out), &dry))
	require.Zero(t, dry.Done, "nothing was done")
	require.Len(t, dry.Letters, 2)
	require.Equal(t, []string{"points.replay"}, dry.Topics)
	_, _, errOut = d.do(t, "deadletters", "replay", "--group", "points", "--all", "--limit", "1", "--dry-run")
	require.Contains(t, errOut, "2 records left open because of --limit")
	code, _, errOut = d.do(t, "deadletters", "replay", "--group", "points", "b", "--with-earlier")
	require.Equal(t, exitUsage, code, "more than the named one is asked for")
	require.Contains(t, errOut, "replay 2 records: confirmation required")
	code, out, errOut = d.do(t, "deadletters", "replay", "--group", "points", "b", "--with-earlier", "--yes", "--by", "ann")
	require.Zero(t, code, errOut)
	require.Equal(t, "2 records replayed to points.replay\n", out)
	code, out, errOut = d.do(t, "deadletters", "replay", "--group", "points", "b", "-o", "json")
	require.Equal(t, exitConflict, code)
	require.JSONEq(t, `{"done": 0, "topics": [], "dry_run": false}`, out)
	require.Regexp(t, `dead-letter record \S+ \(event b\): skipped, already replayed at \S+ \S+ by ann`, errOut)

	code, out, errOut = d.do(t, "deadletters", "discard", "--group", "points", "--all", "--yes")
	require.Zero(t, code, errOut)
	require.Equal(t, "1 record discarded\n", out)
	code, out, _ = d.do(t, "deadletters", "list", "--group", "points", "-o", "json")
	require.Zero(t, code)
	require.JSONEq(t, "[]", out)
	_, _, errOut = d.do(t, "deadletters", "list", "--group", "points")
	require.Contains(t, errOut, "no matching records in points.dead")

	// A topic that was named by mistake: points.replay has events, and no letters.
	code, out, errOut = d.do(t, "deadletters", "list", "--topic", "points.replay", "-o", "json")
	require.Zero(t, code, errOut)
	require.JSONEq(t, "[]", out)
	require.Contains(t, errOut, "ignored 3 records in points.replay")
	code, out, errOut = d.do(t, "deadletters", "discard", "--topic", "points.replay", "--all", "--yes")
	require.Zero(t, code, errOut)
	require.Equal(t, "0 records discarded\n", out)
	code, out, _ = d.do(t, "deadletters", "list", "--group", "points", "--all")
	require.Zero(t, code)
	require.Contains(t, out, "discarded")
}

// TestDeadLetters_BadFlags names the flag, the reason and the next step; what is not there has a code of its own.
func TestDeadLetters_BadFlags(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"deadletters list", exitUsage, "--group: is required\n  pass the consumer group, or use --topic for a dead-letter topic"},
		{"deadletters list --group points --limit 0", exitUsage, "--limit: must be at least 1"},
		{"deadletters list --group points --since -1h", exitUsage, "--since: not a time"},
		{"deadletters list --group points --class permament", exitUsage, "--class: unknown class \"permament\"\n  use permanent, retriable, panic, undecodable, no-id, behind"},
		{"deadletters show --group points", exitUsage, "needs an argument"},
		{"deadletters discard --group points", exitUsage, "no records selected\n  pass event ids"},
		{"deadletters list --group points", exitNotFound, "dead-letter topic points.dead: does not exist\n  if no event has been dead-lettered yet"},
	} {
		code, _, errOut := d.do(t, strings.Fields(c.args)...)
		require.Equal(t, c.code, code, c.args)
		require.Contains(t, errOut, c.want, c.args)
	}
	code, _, errOut := d.do(t, "deadletters", "list", "--group", "points", "--set", "kafka.bootstrap.servers=127.0.0.1:1")
	require.Equal(t, exitNotFound, code, errOut) // --bootstrap-servers wins
	d.kafka = "127.0.0.1:1"
	code, _, errOut = d.do(t, "deadletters", "list", "--group", "points")
	require.Equal(t, exitUnreachable, code)
	require.Contains(t, errOut, "kafka broker 127.0.0.1:1: connection refused")
}

func TestDeadLetters_RepairDoesNotNeedAWritableDatabase(t *testing.T) {
	t.Parallel()
	d := newDesk(t)
	d.bury(t, "a", "ORD-1")
	code, _, errOut := d.do(t, "schema", "apply", "--only", "audit")
	require.Zero(t, code, errOut)
	_, err := d.db.ExecContext(t.Context(), "CREATE TRIGGER frozen BEFORE INSERT ON outbox_audit BEGIN SELECT RAISE(ABORT, 'read only'); END")
	require.NoError(t, err)

	code, out, errOut := d.do(t, "deadletters", "discard", "--group", "points", "a", "--reason", "test order")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "1 record discarded")
	require.Contains(t, errOut, "is not audited")
}
