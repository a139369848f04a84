package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
)

func TestSender_WaitsForMoreReadsOnlyInABacklog(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		backlog                   bool
		backlogBatch              int
		bytes                     int64
		lastWrite, nextRead, want time.Duration
	}{
		"a backlog":          {true, 12, 1 << 20, time.Second, 30 * ms, 30 * ms},
		"cheap transactions": {true, 12, 1 << 20, 5 * ms, 30 * ms, 10 * ms},
		"a stuck reader":     {true, 12, 1 << 20, time.Second, time.Hour, 500 * ms},
		"steady traffic":     {false, 12, 1 << 20, time.Second, 30 * ms, 0},
		"an explicit batch":  {true, 4, 1 << 20, time.Second, 30 * ms, 0},
		"a quota":            {true, 12, 1000, time.Second, 30 * ms, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &sender{o: Options{Batch: 4, BacklogBatch: c.backlogBatch}, queue: budget.NewQueue[*tracked]()}
			read := func() { s.queue.Push(track([]*event.Event{{}, {}, {}, {}})) }
			s.backlog.Store(c.backlog)
			read()
			defer time.AfterFunc(c.nextRead, read).Stop()
			began := time.Now()
			s.gather(t.Context(), budget.Amount{Events: 12, Bytes: c.bytes}, c.lastWrite)
			require.Equal(t, c.want, time.Since(began), name)
		})
	}
}
