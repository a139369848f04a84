package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/deadrecord"
)

const orderWarning = "may already have been applied"

// groupDesk runs commands for group points, which has read events e0 and e1 of topic orders.
type groupDesk struct {
	*desk
	t      *testing.T
	client *kgo.Client
}

func newGroupDesk(t *testing.T, dead ...*kgo.Record) groupDesk {
	t.Parallel()
	d := groupDesk{desk: newDesk(t), t: t}
	var err error
	d.client, err = kgo.NewClient(kgo.SeedBrokers(d.kafka), kgo.DisableClientMetrics())
	require.NoError(t, err)
	t.Cleanup(d.client.Close)
	admin := kadm.NewClient(d.client)
	_, err = admin.CreateTopics(t.Context(), 1, 1, nil, "points.dead", "points.replay")
	require.NoError(t, err)
	e0, e1 := deadrecord.New("", 0), deadrecord.New("", 1)
	e0.Topic, e1.Topic = "orders", "orders"
	d.produce(append(dead, e0, e1)...)
	require.NoError(t, admin.CommitAllOffsets(t.Context(), "points", kadm.OffsetsFromRecords(*e1)))
	return d
}

func (d groupDesk) produce(records ...*kgo.Record) {
	require.NoError(d.t, d.client.ProduceSync(d.t.Context(), records...).FirstErr())
}

func (d groupDesk) output(line string) string {
	d.t.Helper()
	code, out, errOut := d.do(d.t, strings.Fields(line+" --group points")...)
	require.Zero(d.t, code, errOut)
	return out + errOut
}

func (d groupDesk) trace(id string) string {
	return d.output("trace " + id + " --topic orders --inbox points=" + d.url)
}

func TestDeadLetters_OfOtherClientsBlockNothingAndWarnOfOrder(t *testing.T) {
	t.Parallel()
	for name, headers := range deadrecord.OtherClients {
		t.Run(name, func(t *testing.T) {
			d := newGroupDesk(t, deadrecord.New(headers, 0), deadrecord.New(headers, 1), deadrecord.New(headers, 2))
			require.NotRegexp(t, `(?m)^block`, d.output("deadletters show e1"))
			require.NotContains(t, d.output("deadletters discard e2"), orderWarning)
			_, _, asked := d.do(t, "deadletters", "replay", "--group", "points", "--all")
			require.Regexp(t, "(?s)"+orderWarning+".*confirmation required", asked)
			for _, line := range []string{"show e0", "replay e0 --dry-run", "replay e0 --with-earlier", "replay --all --yes"} {
				require.Equal(t, 1, strings.Count(d.output("deadletters "+line), orderWarning), line)
			}
		})
	}
}

func TestDeadLetters_OfTheGoConsumerBlockTheirKey(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.GoConsumer, 0),
		deadrecord.New(deadrecord.GoConsumer, 1, "class=behind", "attempts=0"))
	require.Regexp(t, `blocks +1 later record`, d.output("deadletters show e0"))
	require.Regexp(t, `(?s)attempts +0\n.*blocked by +e0`, d.output("deadletters show e1"))
	require.NotContains(t, d.output("deadletters replay --all --dry-run"), "warning")
}

func TestDeadLetters_UnderSkipDoNotBlockEachOther(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.GoConsumer, 0), deadrecord.New(deadrecord.GoConsumer, 1))
	require.NotRegexp(t, `(?m)^block`, d.output("deadletters show e0")+d.output("deadletters show e1"))
}

func TestDeadLetters_ReplayThatFailsAgainInAnotherClientBlocksNothing(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.Example, 0))
	d.client.AddConsumeTopics("points.replay")
	failed := make(chan error, 1)
	go func() {
		d.client.PollRecords(t.Context(), 1)
		failed <- d.client.ProduceSync(t.Context(), deadrecord.New(deadrecord.Example, 0)).FirstErr()
	}()
	require.NotContains(t, d.output("deadletters replay e0"), "still blocked")
	require.NoError(t, <-failed)
}

func TestDeadLetters_AbsentAttemptsAndTimesShowAsADash(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.Required, 0), deadrecord.New(deadrecord.Example, 1, "attempts=0"))
	for _, line := range []string{"list", "discard --all --dry-run"} {
		require.Regexp(t, `permanent +- +- +open.*\n.*permanent +0 +2026-03-01`, d.output("deadletters "+line))
	}
	require.Regexp(t, `attempts +-\nfirst attempt +-\nlast attempt +-\n`, d.output("deadletters show e0"))
	require.Regexp(t, `(?s)"attempts": ?0,.*"attempts_unknown": ?true`, d.output("deadletters show e0 -o json"))
}

func TestDeadLetters_RecordsInAnotherFormatAreCounted(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.Example, 5), deadrecord.New(deadrecord.Example, 6))
	d.output("deadletters discard e5") // It leaves an audit record and a transaction marker.
	require.NotContains(t, d.output("deadletters list --type none"), "ignored")
	require.Contains(t, d.trace("e0"), "dead letter: none")

	d.produce(deadrecord.Spring(0), deadrecord.Spring(1))
	const note = "ignored 2 records in points.dead without the header postrider_dead_class"
	for _, line := range []string{"list", "show e6", "replay --all --dry-run", "discard --all --yes", "list -o json"} {
		require.Contains(t, d.output("deadletters "+line), note, line)
	}
	code, _, errOut := d.do(t, "deadletters", "show", "--topic", "points.dead", "e0")
	require.Equal(t, exitNotFound, code)
	require.Contains(t, errOut, note)
	require.Regexp(t, "(?s)dead letter: unknown.*"+note, d.trace("e0"))
}

func TestDeadLetters_FromBeforeTheHorizonAreToBeCheckedAndDiscarded(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.Example, 0, "reason=older than the inbox's horizon"))
	shown := d.output("deadletters show e0")
	require.Contains(t, shown, "deadletters discard")
	require.NotContains(t, shown, "deadletters replay")
	require.Contains(t, d.output("deadletters replay e0 --dry-run"), "rejects them again")
	require.Contains(t, d.trace("e0"), "may have been applied")
}

func TestTrace_SaysWhatAnInboxRowDoesNotProve(t *testing.T) {
	d := newGroupDesk(t, deadrecord.New(deadrecord.Example, 0))
	require.Contains(t, d.trace("e1"), "ignores its type")
	require.NotContains(t, d.trace("e0"), "  note")
	d.output("deadletters discard e0")
	_, err := d.db.ExecContext(t.Context(), "INSERT INTO inbox_events (consumer_group, event_id) VALUES ('points', 'e0'), ('points', 'e1')")
	require.NoError(t, err)
	require.Contains(t, d.trace("e0"), "without applying")
	require.NotContains(t, d.trace("e1"), "  note")
}
