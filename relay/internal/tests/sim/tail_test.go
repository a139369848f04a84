//go:build synctests

package sim

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/tail"
)

// tails reports whether the seed's relays use source: tail. The second relay always polls.
func (w *world) tails() bool { return w.draw("tail").IntN(3) == 0 }

// logCommit announces a transaction to the open streams before its rows are visible.
func (w *world) logCommit(service, i int) {
	if !w.tails() {
		return
	}
	for stream := range w.streams.Range {
		select {
		case stream.(chan struct{}) <- struct{}{}:
		default:
		}
	}
	time.Sleep(w.draw("visible", service, i).upTo(20 * time.Millisecond))
}

// startTailing drives the relay from streams that fail at random, and of which some announce nothing.
func (p *process) startTailing(ctx context.Context, table event.Admin) (stop func()) {
	w := p.w
	if !w.tails() || p.slot == 1 {
		return func() {}
	}
	dice := w.draw("streams", p.name)
	f := &tail.Follower{Poller: p.relay, Wake: p.relay.Wake, Counts: table.Counts, Report: func(error) {}, Logger: w.log.logger(p.name)}
	f.Watch = func(ctx context.Context, ready, committed func()) error {
		stream, fails := make(chan struct{}, 1), time.After(dice.upTo(time.Minute))
		if !dice.sometimes(0.2) {
			w.streams.Store(stream, nil)
			defer w.streams.Delete(stream)
		}
		for ready(); ; committed() {
			select {
			case <-stream:
			case <-fails:
				return errors.New("stream killed")
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Run(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}
