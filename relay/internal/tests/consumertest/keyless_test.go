package consumertest

import (
	"context"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_KeylessRecords holds that records without a key are handled in the order of their partition, and side by
// side where that was chosen, while those of a key, an empty one too, are not.
func TestConsumer_KeylessRecords(t *testing.T) {
	t.Parallel()
	for _, unordered := range []bool{false, true} {
		w := small(t, 1)
		records := w.events(0, 0, 4, "")
		for _, r := range records {
			r.Key = nil
		}
		w.produce(records...)
		w.produce(w.events(0, 4, 4, "")...)                  // the key is empty
		w.produce(w.event(0, "last", "another key", "last")) // overtakes them
		side := &sideBySide{most: map[bool]int{}, running: map[bool]int{}}
		four, all := context.WithCancel(t.Context())
		overtaken, overtake := context.WithCancel(t.Context())
		w.start(func(o *consumer.Options) {
			o.KeylessUnordered, o.Concurrency = unordered, 5
			o.Hooks.Start = func(ctx context.Context, e consumer.Event) (context.Context, func(error)) {
				keyless := e.Key == nil
				if e.ID == "last" {
					return ctx, func(error) { overtake() }
				}
				if side.begin(keyless) == 4 {
					all()
				}
				waits := ctx
				switch {
				case keyless && unordered:
					waits = four
				case e.ID == "e-0-4":
					waits = overtaken // what may run beside it has begun by then
				default:
					return ctx, func(error) { side.end(keyless) }
				}
				select {
				case <-waits.Done():
				case <-ctx.Done():
				}
				return ctx, func(error) { side.end(keyless) }
			}
		})
		w.await("end", func() bool { return w.committed(w.topic, 0) == 9 })
		require.Equal(t, map[bool]int{false: 1, true: map[bool]int{false: 1, true: 4}[unordered]}, side.most)
		if !unordered {
			require.Equal(t, numbers(8), slices.DeleteFunc(w.effects(""), func(v string) bool { return v == "last" }))
		}
	}
}

// sideBySide counts how many events are in work at once, at most, those without a key apart.
type sideBySide struct {
	mu            sync.Mutex
	running, most map[bool]int
}

func (s *sideBySide) begin(keyless bool) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[keyless]++
	s.most[keyless] = max(s.most[keyless], s.running[keyless])
	return s.running[keyless]
}

func (s *sideBySide) end(keyless bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running[keyless]--
}
