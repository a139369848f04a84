package console

import (
	"context"
	"errors"
	"fmt"
	"html"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	tables "github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/store"
)

// urlIn returns the URL that the first group of pattern captures in a page.
func (r response) urlIn(pattern string) string {
	r.t.Helper()
	match := regexp.MustCompile(pattern).FindStringSubmatch(r.Body.String())
	require.NotNil(r.t, match, "%s not in %s", pattern, r.Body)
	return html.UnescapeString(match[1])
}

func TestEventListKeepsItsFilterAcrossPages(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(o *Options) { o.Prefix = "/box" })
	f.get("/box/events").want(200, "The outbox is empty")
	for i := range 8 {
		f.insert(fmt.Sprint("event-", i), columns{"message_key": fmt.Sprint("a&b ", i%2)})
	}
	const next = `rel="next" href="(.*?)"`
	first := f.get("/box/events?key=a%26b+0&limit=2&type=").want(200, "event-6", "event-4").without("event-7", "event-2")
	f.get(first.urlIn(next)).want(200, "event-2", "event-0", `/box/actions/retry?key=a%26b&#43;0"`).without("event-4", "event-1", `rel="next"`)

	short := f.get("/box/events?type=Other&scan=3").want(200, "No match in the 3 rows").without("No events match")
	f.get(short.urlIn(next)).want(200, "No older events")
}

func TestEventListOffersOnlyRepairsThatApply(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	f.get("/events").want(200, `formaction="/actions/retry?"`).without(`href="/actions/`, "/actions/replay")
	f.get("/events?status=dead").want(200, "/actions/retry?status=DEAD", "/actions/discard?").without("/actions/replay")
	f.role = Viewer
	f.get("/events?status=dead").want(200, ">e1<").without("/actions/")
}

func TestEventListExplainsErrors(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, query := range []string{"status=lost", "limit=501", "scan=0", "cursor=x", "after=3", "typo=1"} {
		f.get("/api/v1/events?"+query).want(400, `"invalid_request"`)
	}
	f.get("/api/v1/events?foo=1").want(400, "limit, cursor, scan").without("after")
	f.get("/api/v1/actions/retry?foo=1").want(400).without("after")
	f.get("/api/v1/actions/replay?foo=1").want(400, "after")
	f.get("/event?id=nope").want(404, `name="id" value="nope"`, `name="topic"`)
	f.get("/events?since=soon&key=k1").want(400, `value="soon"`, `value="k1"`, "duration")
	f.down = errors.New("connection refused")
	f.get("/events").want(503, "Database unavailable")
	f.get("/event?id=e1").want(503, "Database unavailable")
}

func TestTopicFilterSaysWhatItMisses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const hint = "records where it was sent"
	f.get("/events").want(200, `name="topic"`).without(hint)
	f.get("/events?topic=orders").want(200, hint)
	f.get("/actions/retry?topic=orders").want(200, "from a route or the default")
}

func TestTopicFilterAlsoMatchesTheReceiptButNoRepairDoes(t *testing.T) {
	f := newActionFixture(t)
	receipt := func(status, topic string) columns {
		return columns{"status": status, "kafka_topic": topic, "kafka_partition": 0, "kafka_offset": 1}
	}
	f.insert("named", columns{"topic": "orders", "status": "SENT"})
	f.insert("elsewhere", receipt("SENT", "orders-2"))
	f.insert("replayed", receipt("DEAD", "orders"))
	f.get("/events?topic=orders").want(200, "named", "/actions/replay?topic=orders").without("elsewhere", "replayed")
	f.insert("routed", receipt("SENT", "orders"))
	f.get("/events?topic=orders").want(200, "named", "routed").without("elsewhere", "replayed", "/actions/replay?topic=")
	f.get("/events?topic=o%27%3F%5C").want(200, "No events match")
	f.get("/api/v1/actions/replay?topic=orders").want(200, `"count":1,`)
}

func TestListsAndTitlesLeadWithTheEventsType(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD", "event_type": "Paid<b>"})
	f.insert("e2", columns{"aggregate_id": "e1"})
	for _, path := range []string{"/events", "/failures", "/actions/retry?id=e1", "/event?id=e1", "/event?id=e2"} {
		f.get(path).want(200, `>Paid&lt;b&gt; <span class="event-id mono">e1</span>`)
	}
	f.get("/event?id=e1").want(200, "<title>Paid&lt;b&gt; · e1 ")
}

func TestEventPageShowsThePayloadAtOnceOnlyToOperatorsUnderDev(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.insert("e1", columns{"payload": `{"note": "private"}`})
	f.get("/event?id=e1").want(200, `id="reveal"`).without("private")
	f.server.Development = true
	f.get("/event?id=e1").want(200, "private").without(`id="reveal"`)
	f.get("/api/v1/event?id=e1").want(200).without("private")
	f.role = Viewer
	f.get("/event?id=e1").want(200).without("private")
}

func TestEventListOffersOnlyMappedFilters(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(o *Options) {
		c := &o.Config.Outbox.Columns
		c.Topic, c.CreatedAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset = "", "", "", "", ""
	})
	cfg := f.server.Config
	table := cfg.Table()
	table.Where = event.ColumnValues{"aggregate_type": {new("order")}} // needs the store for mapped tables
	foreign, err := tables.Open(t.Context(), drivers.Connect, event.StoreOptions{URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Table: table, Claim: event.ClaimLanes, Lanes: 1, ReadOnly: true})
	f.must(err)
	defer func() { _ = foreign.Close() }()
	for _, queue := range []store.Queue{f.store, foreign} {
		f.server.Backend = func(context.Context) (*Backend, error) { return &Backend{Store: store.Marked(cfg, queue)}, nil }
		f.get("/events").want(200, `name="key"`, `name="type"`, `name="error"`).without(`name="topic"`, `name="since"`)
	}
}

func TestKeysLookTheSameOnEveryPage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for key, want := range map[string]string{"": `""`, " a": `" a"`, "a\nb": `"a\nb"`, "a  b": `"a \u0020b"`, "a b": "a b"} {
		f.exec("DELETE FROM outbox_events")
		f.insert("e1", columns{"status": "DEAD", "message_key": key, "aggregate_id": key})
		for _, page := range []string{"/events", "/event?id=e1", "/failures", "/actions/retry?id=e1"} {
			f.get(page).want(200, ">"+html.EscapeString(want)+"<")
		}
	}
}
