package backfill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

// At most 10,000 records are unread. They go in several batches, so that the consumer has work while one is checked.
const (
	batchEvents = 2500
	batchBytes  = 4 << 20
	maxBatches  = 4
)

// Result counts the events of the gaps. Its JSON form is public.
type Result struct {
	Sent    int64 `json:"sent"`
	Applied int64 `json:"applied"` // now or earlier
	Parked  int64 `json:"dead"`
	// Ignored has the types for which the consumer writes no inbox row.
	Ignored map[string]int64 `json:"ignored"`
}

// batch is a run of entries whose positions rise together.
type batch struct {
	entries []*entry
	sent    []bool
	bytes   int
	to      map[*positions.Window]int64
	ends    ends
}

type filler struct {
	*Plan
	result  *Result
	feed    *deadletters.Feed
	unread  []*batch
	done    int64
	hasRows map[string]bool // by type: an event that this run has sent got a row
	probed  map[string]bool // by type: an event was sent twice
}

// Fill sends the records, and raises the positions as the group gets through them. It adds to result, also before an error.
func (p *Plan) Fill(ctx context.Context, result *Result) error {
	f := &filler{Plan: p, result: result, hasRows: map[string]bool{}, probed: map[string]bool{}}
	empty := map[*positions.Window]int64{}
	for _, w := range p.windows {
		if w.HasGap() && w.known && w.left == 0 {
			empty[w.Window] = w.LogStart
		}
	}
	if err := p.job.Positions.Advance(ctx, empty, nil); err != nil || p.Events() == 0 {
		return err
	}
	group := p.job.Inbox.Name
	feed, err := deadletters.NewFeed(ctx, p.job.Cluster, group, ops.FindDeadLetterTopic(ctx, p.job.Cluster, group))
	if err != nil {
		return err
	}
	defer feed.Close()
	f.feed = feed
	return f.run(ctx)
}

func (f *filler) run(ctx context.Context) error {
	if err := f.awaitEarlierRun(ctx); err != nil {
		return err
	}
	b := &batch{}
	err := f.records.Drain(ctx, func(e *entry) error {
		if b.entries, b.bytes = append(b.entries, e), b.bytes+len(e.Record); len(b.entries) < batchEvents && b.bytes < batchBytes {
			return nil
		}
		full := b
		b = &batch{}
		return f.send(ctx, full)
	})
	if err == nil && len(b.entries) > 0 {
		err = f.send(ctx, b)
	}
	for err == nil && len(f.unread) > 0 {
		err = f.settleOldest(ctx)
	}
	return err
}

func (b *batch) identities() []inboxtable.Identity {
	identities := make([]inboxtable.Identity, len(b.entries))
	for i, e := range b.entries {
		identities[i] = e.Identity
	}
	return identities
}

func (f *filler) send(ctx context.Context, b *batch) error {
	if len(f.unread) == maxBatches {
		if err := f.settleOldest(ctx); err != nil {
			return err
		}
	}
	states, err := f.job.Inbox.Lookup(ctx, b.identities())
	if err != nil {
		return err
	}
	var absent []*entry
	b.to, b.sent = map[*positions.Window]int64{}, make([]bool, len(b.entries))
	for i, e := range b.entries {
		// The position stays at the entry, since an inferred one may share its offset, and within the gap until the last.
		w := f.windows[e.Window]
		if w.left--; w.left == 0 {
			b.to[w.Window] = w.LogStart
		} else {
			b.to[w.Window] = min(e.Offset, w.LogStart-1)
		}
		if b.sent[i] = states[i] == inboxtable.Absent; b.sent[i] {
			absent = append(absent, e)
		}
	}
	if b.ends, err = f.write(ctx, absent); err == nil {
		f.unread, f.result.Sent = append(f.unread, b), f.result.Sent+int64(len(absent))
	}
	return err
}

func (f *filler) write(ctx context.Context, entries []*entry) (written ends, err error) {
	records := make([]*kgo.Record, len(entries))
	for i, e := range entries {
		if records[i], err = e.copyFor(f.job.Inbox.Name, f.windows[e.Window]); err != nil {
			return nil, err
		}
	}
	if len(records) > 0 {
		err = f.feed.Send(ctx, records)
	}
	written = ends{}
	for _, r := range records {
		written[r.Partition] = max(written[r.Partition], r.Offset+1)
	}
	return written, err
}

var errProbe = errors.New("a type has no rows")

// settleOldest raises the positions once the group has read a batch, and its database accounts for every event.
//
// A type without any row may be ignored, or a failover may have lost its rows. Sending one event again tells which.
func (f *filler) settleOldest(ctx context.Context) error {
	b := f.unread[0]
	for {
		if err := f.await(ctx, b.ends); err != nil {
			return err
		}
		var states []inboxtable.State
		var probes []*entry
		err := f.job.Positions.Advance(ctx, b.to, func(tx *sql.Tx, hasConsumer bool) (err error) {
			if !hasConsumer && len(b.ends) > 0 {
				return f.otherDatabase()
			} else if states, err = f.job.InboxIn(tx).Lookup(ctx, b.identities()); err == nil {
				probes, err = f.account(b, states)
			}
			return err
		})
		if err == nil {
			f.count(b, states)
			return nil
		} else if !errors.Is(err, errProbe) {
			return err
		} else if b.ends, err = f.write(ctx, probes); err != nil {
			return err
		}
	}
}

func (f *filler) account(b *batch, states []inboxtable.State) (probes []*entry, err error) {
	for i, e := range b.entries {
		if kind := e.Identity.Type; b.sent[i] && states[i] != inboxtable.Absent {
			if f.hasRows[kind] = true; f.probed[kind] {
				return nil, f.lost(e)
			}
		}
	}
	for i, e := range b.entries {
		switch kind := e.Identity.Type; {
		case states[i] != inboxtable.Absent:
		case f.hasRows[kind] || !b.sent[i]:
			return nil, f.lost(e)
		case !f.probed[kind]:
			probes, err, f.probed[kind] = append(probes, e), errProbe, true
		}
	}
	return probes, err
}

func (f *filler) count(b *batch, states []inboxtable.State) {
	for i, state := range states {
		switch state {
		case inboxtable.Applied:
			f.result.Applied++
		case inboxtable.Parked:
			f.result.Parked++
		case inboxtable.Absent:
			f.result.Ignored[b.entries[i].Identity.Type]++
		}
	}
	f.unread, f.done = f.unread[1:], f.done+int64(len(states))
	f.job.Progress(Progress{Done: f.done, Total: f.Events()})
}

func (f *filler) lost(e *entry) error {
	return diagnosis.Conflict.New("group "+f.job.Inbox.Name,
		fmt.Sprintf("has read events of the type %q without keeping them, such as %s, so later events of their keys may have gone first", e.Identity.Type, e.Identity.ID)).
		Say("if its database was restored or has failed over, and the order matters, rebuild the group; see docs/operate/recipes.md#rebuilding-a-projection\n" +
			"otherwise, as after a change of its handlers, run the command again")
}

func (f *filler) otherDatabase() error {
	return diagnosis.Conflict.New("group "+f.job.Inbox.Name,
		"has read the events, but none of its consumers keeps positions in this database").
		Say("check the URL in --inbox\nonly Postrider's own consumers wait for a backfill, and only if they do not continue on loss")
}
