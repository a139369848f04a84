package e2e

import (
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestBrowser_ShowsAReplayAsUnappliedWhileTheConsumerIsStoppedOrFails(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	want := r.insert(3, 1)
	_, base := r.serveConsole()
	c := r.consumeFrom(r)
	c.awaitParked(3)
	c.stop()
	b := r.newBrowser(base)
	b.signIn("deadletters?group=" + r.name)
	b.open("actions/replay-letters?group=" + r.name)
	b.confirmJob()
	job := evaluate[string](b, "location.pathname.slice(1)")
	pages := [][3]string{{"job", job, "Not applied yet: 3"}, {"overview", "", "3 replayed events are not applied yet"},
		{"event", "event?id=e2", "The replay is not applied yet"}, {"letter", "deadletter?id=e2&group=" + r.name, "The replay is not applied yet"},
		{"blocked", "blocked?group=" + r.name, "Replay not applied yet"}}
	look := func(state string) {
		for _, page := range pages {
			b.open(page[1])
			b.reloadUntil(page[2])
			b.review("replay-" + state + "-" + page[0])
		}
	}
	look("stopped")

	failing := r.consumeWaiting("")
	b.open("")
	b.awaitElement("#waits [data-kind=retriable]")
	look("failing")

	b.open(job)
	failing.fixed.Store(true)
	b.awaitText("Applied: 3")
	b.review("replay-applied-job", "Completed")
	r.awaitEffects(want)
	b.open("")
	b.awaitElement("#health[data-health=healthy]")
}

func TestBrowser_ShowsAGapAndItsBackfill(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(1, 1)
	_, base := r.serveConsole()
	c := r.consumeFrom(r)
	c.awaitParked(1)
	c.stop()
	r.insert(2, 1)
	r.awaitCount("status = 'SENT'", 3)
	ends, err := r.admin.ListEndOffsets(t.Context(), r.name)
	require.NoError(t, err)
	_, err = r.admin.DeleteRecords(t.Context(), ends.Offsets())
	require.NoError(t, err)
	b := r.newBrowser(base)
	b.signIn("")
	b.awaitElement("[data-gap] .command")
	b.review("gap", "A consumer has a gap", "inbox backfill --inbox")
	require.Regexp(t, `(?s)inbox backfill --inbox .*inbox resume --group .*recipes.md#closing-a-gap`, r.refusal(3, "doctor"))

	_, err = r.admin.CreateTopic(t.Context(), 1, 1, nil, r.name+".replay")
	require.NoError(t, err)
	require.NoError(t, r.kafkaClient().ProduceSync(t.Context(), &kgo.Record{Topic: r.name + ".replay", Key: []byte("backfilled"), Headers: []kgo.RecordHeader{
		{Key: consumer.HeaderGroup, Value: []byte(r.name)}, {Key: consumer.HeaderTopic, Value: []byte(r.name)},
		{Key: consumer.HeaderEventID, Value: []byte("e2")}, {Key: copytopic.HeaderBackfill, Value: []byte("1")}}}).FirstErr())
	b.awaitText("A backfill is filling the gap")
	b.review("backfill", "1 record waits for the consumer")
}

func TestBrowser_KeepsAReasonThroughAnotherLanguageAndAnEndedSession(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.poisonFirstEvent()
	_, base := r.serveConsole()
	r.awaitCount("status = 'DEAD'", 1)
	b := r.newBrowser(base)
	b.signIn("events?status=DEAD")
	b.follow(`td.event a`)
	b.follow(`a[href*="actions/discard"]`)
	reason := func() string { return evaluate[string](b, `document.querySelector("#reason").value`) }
	b.tabTo("#reason")
	perform(b, chromedp.KeyEvent("a test order"))
	b.follow(`header a[lang=zh-CN]`)
	require.Equal(t, "a test order", reason())

	_, err := chromedp.Call(b.ctx, network.ClearBrowserCookies, cdp.Empty{})
	require.NoError(t, err)
	b.follow("#confirm")
	b.submit("[name=token]", browserToken)
	require.Equal(t, "a test order", reason())
	b.review("resumed-preview", "Nothing has changed yet")

	evaluate[bool](b, `document.querySelector("[action$=jobs] [name=csrf]").value = "of an earlier session", true`)
	b.follow("#confirm")
	b.awaitText("The form has expired")
	require.Equal(t, "a test order", reason())

	b.follow("#back")
	b.follow(".breadcrumb a")
	require.Equal(t, base+"events?status=DEAD", evaluate[string](b, "location.href"))
}
