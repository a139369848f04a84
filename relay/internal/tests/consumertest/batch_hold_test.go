package consumertest

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_BatchesWhateverThePolicy holds that events share transactions also where nothing is ever parked.
func TestConsumer_BatchesWhateverThePolicy(t *testing.T) {
	t.Parallel()
	for _, policy := range []consumer.Policy{consumer.Park, consumer.Hold, consumer.Skip} {
		t.Run(policy.String(), func(t *testing.T) {
			t.Parallel()
			w := small(t, 1)
			w.produce(w.events(0, 0, 200, "a", "b")...)
			transactions := map[*sql.Tx]bool{}
			r := w.start(func(o *consumer.Options) {
				o.Batch, o.Concurrency, o.OnFailure = 100, 1, policy
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					transactions[tx] = true
					return w.apply(ctx, tx, e)
				}
			})
			w.await("offset reaches the end", func() bool { return w.committed(w.topic, 0) == 200 })
			require.NoError(t, r.end())
			require.Len(t, w.effects(""), 200)
			require.LessOrEqual(t, len(transactions), 10, "200 events in batches of 100")
		})
	}
}
