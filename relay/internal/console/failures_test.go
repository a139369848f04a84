package console

import (
	"errors"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

const hostileText = `"><img src=x onerror=alert(1)>&a=b`

func TestFailureLinksSelectTheirGroup(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.get("/failures").want(200, "No failed or dead events")
	f.get("/api/v1/failures").want(200, `"causes":[]`, `"blocked_keys":[]`)
	const tooLarge = "[permanent] MESSAGE_TOO_LARGE: topic %s: record is %d bytes (raise the limit)"
	f.insert("head", columns{"status": "DEAD", "message_key": "k", "last_error": fmt.Sprintf(tooLarge, "orders", 7)})
	f.insert("second", columns{"status": "FAILED", "message_key": "k", "last_error": fmt.Sprintf(tooLarge, "orders", 8)})
	f.insert("third", columns{"message_key": "k"})
	f.insert("other-key", columns{"message_key": "K"})
	f.insert("other-topic", columns{"status": "DEAD", "last_error": fmt.Sprintf(tooLarge, "orders2", 9)})
	f.insert("given-up", columns{"status": "DEAD", "last_error": "discarded: " + fmt.Sprintf(tooLarge, "orders", 9)})
	f.insert(hostileText, columns{"status": "DEAD", "last_error": hostileText})

	page := f.get("/failures").want(200, "<dd>Raise the limit</dd>", "&lt;img").without("<img src=x", "given-up")
	f.get("/api/v1"+page.urlIn(`href="(/actions/retry\?error[^"]+)`)).want(200, `"count":2,`)
	f.get("/api/v1"+page.urlIn(`href="(/actions/discard\?error[^"]+)`)).want(200, `"count":1,`)
	f.get(page.urlIn(`href="(/events\?error[^"]+)`)).want(200, "id=head", "id=second").without("other-topic", "given-up")
	var list ops.Failures
	f.get("/api/v1/failures").decode(&list)
	require.Len(t, list.Causes, 3)
	require.Len(t, list.Keys, 3)
	require.Equal(t, "head", list.Keys[0].Head.EventID)
	require.Equal(t, event.Count{Value: 2, Exact: true}, list.Keys[0].Waiting)

	f.role = Viewer
	f.get("/failures").want(200).without("/actions/")
	f.down = errors.New("refused")
	f.get("/failures").want(503, "Database unavailable")
}

func TestSizeLimitsAreSeparateCauses(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const (
		start  = "[permanent] MESSAGE_TOO_LARGE: topic %[1]s: record is %[2]d bytes, "
		client = start + "client limit 2000 (max.request.size) (raise kafka.max.request.size, restart the relays)"
		topic  = start + "topic limit 1000 (max.message.bytes) (raise the limit: kafka-configs.sh --alter --entity-name '%[1]s' --add-config max.message.bytes=%[2]d)"
	)
	for i, e := range [][2]string{{client, "a"}, {client, "a"}, {client, "b"}, {topic, "a"}, {topic, "a"}, {topic, "ab"}} {
		f.insert(fmt.Sprint("e", i), columns{"status": "DEAD", "last_error": fmt.Sprintf(e[0], e[1], 3000+i)})
	}
	var list ops.Failures
	f.get("/api/v1/failures").decode(&list)
	require.Len(t, list.Causes, 3)
	for i, want := range []struct {
		topic, remedy string
		dead          int64
	}{{"", "max.request.size", 3}, {"a", "--entity-name 'a'", 2}, {"ab", "--entity-name 'ab'", 1}} {
		c := list.Causes[i]
		require.Equal(t, want.topic, c.Topic)
		require.Contains(t, c.Remedy, want.remedy)
		require.Equal(t, want.dead, c.Dead.Value)
		f.get("/api/v1/actions/retry?status=DEAD&error="+url.QueryEscape(c.Match)).want(200, fmt.Sprintf(`"count":%d,`, want.dead))
	}
}

func TestSkippedEventWithoutAnErrorHasNoFilterAndBlocksNoKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(o *Options) { o.Config.Relay.Retry.OnDead = event.OnDeadSkip })
	f.insert("e1", columns{"status": "DEAD"})
	f.get("/failures").want(200, "No error recorded", "No keys are blocked", "/event?id=e1").without("/actions/")
}

func TestLargeIncidentDoesNotHideANewCause(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2100)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, next_retry_at, last_error)
		SELECT i, 'order', i, 'Paid', x'7b7d', 'DEAD', '2999-01-01', '[permanent] OLD_CAUSE: x' FROM n`)
	f.insert("new", columns{"status": "DEAD", "last_error": "[permanent] NEW_CAUSE: x"})
	f.get("/api/v1/failures").want(200, "NEW_CAUSE", `{"value":1999,"exact":false}`, `"causes_complete":false`, `"blocked_keys_complete":false`)
}
