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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
)

// fences are the ways to tell repetitions. All but the table cannot say afterwards whether an event was applied.
var fences = map[string]func(w *world, o *consumer.Options){
	"table": func(*world, *consumer.Options) {},
	"business key": func(w *world, o *consumer.Options) {
		_, err := w.db.Exec("CREATE UNIQUE INDEX IF NOT EXISTS once ON effects (value)")
		require.NoError(w.t, err)
		o.Fence = inbox.NewBusinessKey(w.dialect, inbox.BusinessKeyOptions{Table: "effects", Columns: []string{"value"}})
	},
	"no event id": func(_ *world, o *consumer.Options) {
		o.ID = inbox.IDSource{Headers: []string{}, Path: "-", Missing: inbox.PassMissingID}
	},
}

// onAnswer runs before the consumer gets the answer to a letter.
type onAnswer func()

func (f onAnswer) OnProduceRecordUnbuffered(*kgo.Record, error) { f() }

// TestConsumer_AppliedBeforeItIsKnownToBeParked holds that an event which comes back from its retry topic before the consumer
// knows that it is there leaves nothing parked, whatever tells repetitions.
func TestConsumer_AppliedBeforeItIsKnownToBeParked(t *testing.T) {
	t.Parallel()
	for name, fence := range fences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1, kfake.SeedTopics(1, "g.retry.1"))
			w.produce(w.events(0, 0, 1, "a")...)
			w.start(func(o *consumer.Options) {
				if fence(w, o); name == "table" { // With positions, the copy would wait for its row.
					o.OffsetLost = consumer.ContinueOnLoss
				}
				o.Kafka = append(o.Kafka, kgo.WithHooks(onAnswer(func() {
					w.await("the event has come back", func() bool { return w.committed("g.retry.1", 0) == 1 })
				})))
				o.RetryTopics = []consumer.RetryTopic{{Delay: time.Millisecond}}
				o.Retry.Attempts = 1
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if e.Attempt == 1 {
						return errors.New("not yet")
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.await("end", func() bool { return w.committed(w.topic, 0) == 1 })
			require.Equal(t, []string{"0"}, w.effects("a"))
			require.Zero(t, w.count("SELECT COUNT(*) FROM inbox_parked"))
		})
	}
}

// TestConsumer_ParkedWithoutALetter holds that an event whose letter could not be written before its consumer went is not
// taken for moved, noted as parked or not: the next one handles it, before later events of its key.
func TestConsumer_ParkedWithoutALetter(t *testing.T) {
	t.Parallel()
	for name, fence := range fences {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 3, "a")...)
			var mended atomic.Bool
			w.cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
				w.cluster.KeepControl()
				return refuse(r.(*kmsg.ProduceRequest), kerr.TopicAuthorizationFailed.Code), nil, !mended.Load()
			})
			change := func(o *consumer.Options) {
				fence(w, o)
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if !mended.Load() {
						return consumer.Permanent(errors.New("no such account"))
					}
					return w.apply(ctx, tx, e)
				}
			}
			r := w.start(change)
			w.await("the letter is refused", func() bool { return strings.Contains(fmt.Sprint(r.Ready()), "g.dead") })
			require.NoError(t, r.end())
			mended.Store(true)
			w.start(change)
			w.await("end", func() bool { return w.committed(w.topic, 0) == 3 })
			require.Equal(t, numbers(3), w.effects("a"))
			require.Zero(t, w.count("SELECT COUNT(*) FROM inbox_parked"))
		})
	}
}
