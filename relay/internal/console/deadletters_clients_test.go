package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/tests/deadrecord"
)

const orderWarning = "may already have been applied"

func newFixtureWithDeadLetters(t *testing.T, records ...*kgo.Record) deadLetterFixture {
	f := newDeadLetterFixture(t)
	f.insert("e0", columns{"status": "SENT"})
	f.must(f.client.ProduceSync(t.Context(), records...).FirstErr())
	f.awaitOverview(func(v *overview.Overview) bool { return v.Consumers.Value != nil })
	return f
}

func TestDeadLettersOfOtherClientsBlockNoKey(t *testing.T) {
	t.Parallel()
	for name, headers := range deadrecord.OtherClients {
		t.Run(name, func(t *testing.T) {
			f := newFixtureWithDeadLetters(t, deadrecord.New(headers, 0), deadrecord.New(headers, 1))
			f.get("/").want(200, "open dead letters").without("their keys", "/blocked?group=points")
			f.get("/api/v1/blocked?group=points").want(200, `"keys":[]`)
			f.get("/api/v1/actions/release-keys?group=points&key=k").want(200, `"count":0`)
			f.get("/deadletter?group=points&id=e0").want(200, orderWarning).without(`id="blocks"`)
			f.get("/api/v1/deadletter?group=points&id=e1").want(200, `"other_client":true`).without("blocked_by")
			f.get("/actions/replay-letters?group=points").want(200, orderWarning).without("preserve order")
			f.get("/api/v1/actions/replay-letters?group=points").want(200, orderWarning)
			f.get("/actions/discard-letters?group=points").want(200).without(orderWarning, "action.discard")
			f.get("/actions/replay?id=e0").want(200, "stays open").without("drops a new copy")

			f.finish(f.plan("replay-letters?group=points")) // The group is stopped, so the replays stay unread.
			f.get("/api/v1/blocked?group=points").want(200, `"keys":[]`)
		})
	}
}

func TestDeadLettersOfTheGoConsumerBlockTheirKey(t *testing.T) {
	f := newFixtureWithDeadLetters(t, deadrecord.New(deadrecord.GoConsumer, 0),
		deadrecord.New(deadrecord.GoConsumer, 1, "class=behind", "attempts=0"))
	f.get("/").want(200, "block their keys", "/blocked?group=points")
	f.get("/api/v1/blocked?group=points").want(200, `"state":"dead","waiting":1`)
	f.get("/deadletter?group=points&id=e1").want(200, `id="blocked-by"`, "Attempts</dt><dd>0<").without(orderWarning)
	f.get("/actions/replay-letters?group=points").want(200, "preserve order").without("notice warn")
	f.get("/actions/replay?id=e0").want(200, "drops a new copy")

	f.finish(f.plan("replay-letters?group=points"))
	f.get("/api/v1/blocked?group=points").want(200, `"state":"retrying","waiting":1`)
	f.get("/api/v1/deadletters?group=points").want(200).without("ignored_records")
}

func TestDeadLetterWithoutAttemptsShowsADash(t *testing.T) {
	f := newFixtureWithDeadLetters(t, deadrecord.New(deadrecord.Required, 0))
	f.get("/deadletter?group=points&id=e0").want(200, "Attempts</dt><dd>–<", "First attempt</dt><dd>–<", "Last attempt</dt><dd>–<")
}

func TestDeadLetterFromBeforeTheHorizonIsNotBlamedOnTheHandler(t *testing.T) {
	f := newFixtureWithDeadLetters(t, deadrecord.New(deadrecord.Example, 0, "reason=older than the inbox's horizon"))
	f.get("/deadletter?group=points&id=e0").want(200, "discard the record").without("Fix the handler")
	f.get("/actions/replay-letters?group=points").want(200, "rejects them again")
}

func TestDeadLettersInAnotherFormatAreCounted(t *testing.T) {
	f := newFixtureWithDeadLetters(t, deadrecord.Spring(0), deadrecord.Spring(1))
	f.get("/").want(200, "Ignored dead letters: 2").without("no delayed or failed events")
	f.get("/consumers").want(200, "Ignored dead letters: 2")
	f.get("/deadletters?group=points").want(200, "Ignored dead letters: 2", "postrider_dead_class")
	for _, path := range []string{"overview", "consumers", "deadletters?group=points"} {
		f.get("/api/v1/"+path).want(200, `"ignored_records":2`)
	}
}
