package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// lines are those of the log that have all these words.
func (w *world) lines(words ...string) (found []string) {
	for line := range strings.Lines(w.log.String()) {
		has := true
		for _, word := range words {
			has = has && strings.Contains(line, word)
		}
		if has {
			found = append(found, line)
		}
	}
	return found
}

// TestConsumer_LogNamesARecordWithoutAnID: by its place, also in the command that shows its letter.
func TestConsumer_LogNamesARecordWithoutAnID(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	nameless := w.event(0, "", "a", "0")
	nameless.Headers = nil
	w.produce(nameless)
	w.start(nil)
	w.await("dead", func() bool { return w.committed(w.topic, 0) == 1 })
	require.Len(t, w.lines("event is dead", "topic=orders partition=0 offset=0", "deadletters show --group g orders:0:0"), 1)
	for _, absent := range []string{"event_id=", "event_type=", "aggregate_id="} {
		require.Empty(t, w.lines(absent))
	}
}

// TestConsumer_LogSaysThatTheGroupLetsItWait: a start after a crash is silent for as long as the old session.
func TestConsumer_LogSaysThatTheGroupLetsItWait(t *testing.T) {
	t.Parallel()
	w := small(t, 3)
	join := hold(w.cluster, int16(kmsg.JoinGroup))
	w.start(nil)
	w.await("a word", func() bool { return len(w.lines("waiting for partitions", "session")) == 1 })
	join.release()
	w.await("partitions", func() bool { return len(w.lines("partitions assigned", "[orders-0..2]")) == 1 })
}

// TestConsumer_LogHasAPanicsStackOnce: every attempt is a line, the first has the stack.
func TestConsumer_LogHasAPanicsStackOnce(t *testing.T) {
	t.Parallel()
	for _, batch := range []int{1, 10} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 4, "a", "b")...)
		var calls atomic.Int32
		w.start(func(o *consumer.Options) {
			o.Batch = batch
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if e.ID == "e-0-0" {
					calls.Add(1)
					panic("out of cheese")
				}
				return w.apply(ctx, tx, e)
			}
		})
		w.await("dead", func() bool { return w.committed(w.topic, 0) == 4 })
		require.Len(t, w.lines("stack="), 1)
		require.Len(t, w.lines("handler panicked: out of cheese", "log_test.go", "attempt=1"), 1, "where it was")
		require.Len(t, w.lines("event failed; retrying", "out of cheese"), 2)
		require.Len(t, w.lines("event is dead", "out of cheese", "attempt=3"), 1)
		require.GreaterOrEqual(t, calls.Load(), int32(3))
	}
}

// TestConsumer_LogFollowsAnEventThroughRetryTopics: which attempt it is, by which topic it came back, and that it passed.
func TestConsumer_LogFollowsAnEventThroughRetryTopics(t *testing.T) {
	t.Parallel()
	w := small(t, 1, kfake.SeedTopics(1, "g.retry.1"))
	w.produce(w.events(0, 0, 2, "a")...)
	f := &failing{world: w, trips: map[string]int{"e-0-0": 4}, err: errors.New("not yet")}
	w.start(func(o *consumer.Options) {
		o.Handler, o.RetryTopics = f.handle, []consumer.RetryTopic{{Delay: time.Millisecond}}
	})
	w.await("handled", func() bool { return len(w.effects("a")) == 2 })
	of := func(id string, words ...string) int { return len(w.lines(append(words, "event_id="+id+" ")...)) }
	w.await("the last line", func() bool {
		return of("e-0-0", "level=INFO", "event handled after retries", "attempt=5", "from=g.retry.1") == 1
	})
	for attempt, says := range []string{"retrying", "retrying", "moved to a retry topic", "retrying"} {
		words := []string{"event failed; " + says, fmt.Sprintf("attempt=%d ", attempt+1), "topic=orders partition=0 offset=0"}
		if attempt > 2 {
			words = append(words, "from=g.retry.1")
		}
		require.Equal(t, 1, of("e-0-0", words...), words)
	}
	require.Equal(t, 0, of("e-0-1", "after retries"), "it was behind, and passed at once")
}
