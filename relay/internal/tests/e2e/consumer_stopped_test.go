package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// stoppedConsumer declares a group without members, and returns a function that moves its offset. Two events are an hour old.
func (r *rig) stoppedConsumer() (commit func(offset int64)) {
	r.ownTable()
	r.set("consumers.groups", r.name)
	r.set("consumers.max_delay", "2s")
	client := r.kafkaClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for _, id := range []string{"e1", "e2"} {
		require.NoError(r.t, client.ProduceSync(r.t.Context(), &kgo.Record{Topic: r.name, Key: []byte("k"), Timestamp: time.Now().Add(-time.Hour),
			Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}, {Key: "event_type", Value: []byte("OrderPaid")}}}).FirstErr())
	}
	commit = func(offset int64) {
		require.NoError(r.t, r.admin.CommitAllOffsets(r.t.Context(), r.name, kadm.Offsets{r.name: {0: {Topic: r.name, At: offset}}}))
	}
	commit(1)
	return commit
}

func TestStoppedConsumer_IsCalledThatEverywhere(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	commit := r.stoppedConsumer()
	relay := r.start("run")
	relay.awaitLog(`WARN.*is not running.*"group":"` + r.name)
	var page string
	r.await("the banner", func() bool { _, page = relay.get("/"); return strings.Contains(page, "A consumer is not running") })
	require.NotContains(t, page, r.name, "a visitor sees no names")
	require.Regexp(t, `findings: 0, warnings: \d+, notes: \d+, skipped: \d+; the consumer `+r.name+" is not running\n$", r.ok("doctor"))
	require.NotContains(t, r.ok("doctor", "--ignore", "inbox.stalled"), "is not running")
	require.Regexp(t, "consumer +stopped +"+r.name+" is not running", r.ok("status"))

	commit(2) // A group that has read everything may rest.
	relay.awaitLog("has caught up")
	require.Equal(t, 1, strings.Count(relay.stderr.String(), "is not running"))
	require.NotContains(t, r.ok("doctor")+r.ok("status"), "is not running")
}

func TestBrowser_NamesAStoppedConsumer(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.stoppedConsumer()
	_, base := r.serveConsole()
	b := r.newBrowser(base)
	b.signIn("")
	b.awaitText("A consumer group is not running")
	b.review("stopped-consumer", r.name+" is not running")
	require.NotRegexp(t, "No problems found|log has their errors", b.text())

	perform(b, chromedp.EmulateViewport(390, 700))
	b.open("events")
	b.inspect("en")
	require.Empty(t, evaluate[[]string](b, `[...document.querySelectorAll("#states a")].filter(a => a.getBoundingClientRect().right > innerWidth).map(a => a.innerText)`))
}
