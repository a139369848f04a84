package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// skipFirstEvent has a consumer under Skip give up on e1, and apply e2 of the same key. Its inbox is the service's.
func (r *rig) skipFirstEvent(service *rig, retries ...consumer.RetryTopic) *fussyConsumer {
	c := service.consumeWith(r, consumer.Skip, retries...)
	c.awaitParked(1)
	service.awaitEffects(idHistory{"k0": {"e2"}})
	return c
}

func TestSkippedEvent_BlocksNoKeyAndIsListedOnlyOnceItIsLost(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		await := r.startConsoleRelay()
		c := r.skipFirstEvent(r)
		require.Empty(t, r.blockedKeys())
		r.finds("", "--inbox")
		await("GET", "/api/v1/blocked?group="+r.name, `"keys":[],"more":false,"inbox":true`)
		await("GET", "/", `href="/deadletters?group=`+r.name)
		await("GET", "/deadletter?id=e1&group="+r.name, "failed under the policy Skip")
		for _, command := range [][]string{{"show", "e1"}, {"replay", "e1", "--dry-run"}} {
			_, said, code := r.run(append([]string{"deadletters", "--group", r.name}, command...)...)
			require.Zero(t, code, said)
			require.Contains(t, said, "may already have been applied")
		}

		r.expire(r.name+".dead", 1)
		r.expireEvents()
		r.requireBlocked("lost", 0)
		require.Contains(t, r.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "expired", "--yes"), "1 lost event given up")
		c.fixed.Store(true)
		r.ok("events", "replay", "e1")
		r.awaitEffects(idHistory{"k0": {"e2", "e1"}})
	})
}

func TestSkippedEvent_BlocksNoKeyInAConsoleThatReadsOnlyKafka(t *testing.T) {
	t.Parallel()
	r, service := newRig(t, onSQLite), newRig(t, onSQLite)
	r.ownTable()
	service.ownTable()
	r.insert(2, 1)
	await := r.startConsoleRelay()
	c := r.skipFirstEvent(service)
	const none = `"keys":[],"more":false,"inbox":false`
	await("GET", "/api/v1/blocked?group="+r.name, none)

	_, said, code := r.run("deadletters", "replay", "--group", r.name, "e1") // It fails again.
	require.Zero(t, code, said)
	require.NotContains(t, said, "still blocked")
	await("GET", "/api/v1/deadletters?group="+r.name, `"event_id":"e1"`)
	c.stop()
	r.ok("deadletters", "replay", "--group", r.name, "--all", "--yes") // It stays in the replay topic.
	await("GET", "/api/v1/blocked?group="+r.name, none)
}

func TestSkippedEvent_BlocksNoKeyFromARetryTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(2, 1)
	await := r.startConsoleRelay()
	r.skipFirstEvent(r, consumer.RetryTopic{Delay: time.Hour})
	await("GET", "/api/v1/overview", `"kind":"retriable","problem":true,"event_id":"e1"`)
	require.Empty(t, r.blockedKeys())
	r.finds("inbox.waiting", "--inbox")
}

func TestSkippedEvent_BlocksItsKeyOnceTheConsumerUsesPark(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 1)
		r.start("run")
		r.skipFirstEvent(r).stop()
		r.exec("DROP TABLE effects")
		c := r.consumeWith(r, consumer.Park)
		r.insert(1, 1)
		c.awaitParked(2)
		r.requireBlocked("dead", 1)
		r.finds("inbox.blocked", "--inbox")
		c.fixed.Store(true)
		r.ok("inbox", "release", "--group", r.name, "--key", "k0", "--reason", "handler fixed", "--yes")
		r.awaitEffects(idHistory{"k0": {"e1", "e3"}})
	})
}
