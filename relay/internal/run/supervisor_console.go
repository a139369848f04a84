//go:build !postrider_slim

package run

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/console"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	// consoleConnections is the size of the consoles' pool for each database.
	consoleConnections = 3
	summaryEvery       = 5 * time.Second
	summaryTimeout     = 5 * time.Second
	summaryBound       = 10_000
)

// startConsole serves the list of outboxes, and below it a console for each.
func (s *supervisor) startConsole(ctx context.Context, server *endpoints.Server, control *access.Control) (stop func()) {
	pools := &share.Set{Connections: consoleConnections}
	var mu sync.Mutex
	var summaries []ops.Summary
	var at time.Time
	list := console.New(console.Options{
		Config: store.NewTarget(s.o.Config), Prefix: control.Prefix(), Access: control, Version: s.o.Version, Log: s.log, Invocation: consoleInvocation(s.o.Invocation),
		Outboxes: &console.Outboxes{
			List: func() ([]ops.Summary, []string) {
				mu.Lock()
				defer mu.Unlock()
				if time.Since(at) > summaryEvery {
					summaries, at = s.summarize(ctx), time.Now()
				}
				return summaries, s.rosterProblems()
			},
			Open: func(name, prefix string) *console.Server {
				if o := s.find(name); o != nil {
					return o.openConsole(ctx, control, prefix, pools)
				}
				return nil
			},
		},
	})
	server.Mount(list)
	return list.Close
}

// openConsole returns nil once the outbox has stopped.
func (o *supervised) openConsole(ctx context.Context, control *access.Control, prefix string, pools *share.Set) *console.Server {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.console == nil && !o.stopped {
		o.console, o.closeConsole = o.newConsole(ctx, control, prefix, pools)
	}
	return o.console
}

func (s *supervisor) summarize(ctx context.Context) []ops.Summary {
	outboxes := s.all()
	summaries := make([]ops.Summary, len(outboxes))
	ctx, cancel := context.WithTimeout(ctx, summaryTimeout)
	defer cancel()
	var all errgroup.Group // the pools' queues stagger them
	for i, o := range outboxes {
		all.Go(func() error { summaries[i] = o.summarize(ctx); return nil })
	}
	_ = all.Wait()
	slices.SortFunc(summaries, ops.WorstFirst)
	return summaries
}

func (o *supervised) summarize(ctx context.Context) ops.Summary {
	now := o.condition.Get()
	st := now.Status()
	symptoms := ops.Symptoms{Down: st.DatabaseTrouble, Stalled: st.Stalled, Trouble: cmp.Or(st.KafkaTrouble, st.SourceTrouble, st.UnmarkedDetail, now.In(condition.Waiting)),
		UnknownRows: o.unknownStatus.Load(), Consumers: o.consumers.Problem()}
	var counts event.Counts
	if table := o.table.Load(); table == nil || now.Phase == condition.Failed {
		symptoms.Down = now.String()
	} else if symptoms.Down == "" {
		var err error
		if counts, err = table.Queue().Counts(ctx, summaryBound); err == nil {
			symptoms.DatedAhead, err = ops.DatedAhead(ctx, table.Queue(), counts.BlockedKeys)
		}
		if err != nil {
			symptoms.Down = err.Error()
		}
	}
	return ops.Summarize(o.cfg.Outbox.Name, counts, symptoms)
}
