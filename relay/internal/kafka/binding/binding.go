// Package binding keeps a relay on a copy of the database, or on another table, out of an outbox. It fetches what Kafka
// holds, asks lineage.Decide, and stores the binding that results.
//
// The binding is part of each lane's offset metadata. Offsets expire while no relay runs, and standbys commit none, so it is
// also a record in the control topic. A Guard starts no goroutine; a relay runs Watch or, without lanes, Keep.
package binding

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/task"
)

// Guard checks one table against the binding of an outbox name.
type Guard struct {
	Facts *facts.Book // It is nil unless Remember has set it.

	topic   *control.Topic
	site    *lineage.Site
	stopped atomic.Bool // It is lineage.Binding.Stopped.
	// Admit uses these, and then Watch or Keep.
	unsaved    bool // The record may lack this relay's binding.
	unverified bool // The binding is written, but a relay that saved at the same moment may have replaced it.
}

// New makes no request.
func New(topic *control.Topic, site *lineage.Site) *Guard {
	topic.FindReplays = site.FindReplays
	return &Guard{topic: topic, site: site}
}

// Current returns the binding to store for this table. It makes no request.
func (g *Guard) Current() lineage.Binding {
	b := g.site.Binding()
	b.Relay, b.Stopped = g.topic.Relay, g.stopped.Load()
	return b
}

// Check fails if a relay on this table would be refused. It changes nothing.
func (g *Guard) Check(ctx context.Context) error {
	if _, err := g.awaitDecision(ctx); err != nil {
		return err
	}
	return g.Facts.Check(ctx)
}

// Bound returns the binding that a relay on this table would take over. It changes nothing.
func (g *Guard) Bound(ctx context.Context) (lineage.Binding, error) {
	decide := g.decideStart
	if g.site.NoLanes {
		decide = g.WithoutLanes().Predict
	} else if partitions, err := g.topic.Lookup(ctx); len(partitions) == 0 {
		return lineage.Binding{}, err
	}
	d, err := decide(ctx)
	return d.Bound, err
}

// Admit must succeed before a relay joins the group. It lets the table take over what is known of the outbox.
func (g *Guard) Admit(ctx context.Context) error {
	d, err := g.awaitDecision(ctx)
	if err != nil {
		return err
	}
	if err := g.Facts.Open(ctx, d.Bound.Table == ""); err != nil {
		return err
	}
	if err := g.search(ctx, d); err != nil {
		return err
	}
	if g.site.Adopt(d.Bound); g.site.Table != nil && !d.Bound.Covers(g.site.Binding()) {
		g.unsaved = true
		if !g.throttled() {
			g.save(ctx, originTimeout) // It must not hold up a start, and Watch tries again.
		}
	}
	return nil
}

// throttled reports whether the record must wait until this relay has taken its lanes. The takeover would have to read it,
// and a broker returns no records to a client that is over its quota.
func (g *Guard) throttled() bool { return g.topic.Conn.LongestThrottle() > 0 }

func (g *Guard) search(ctx context.Context, d lineage.Decision) error {
	if d.Search == lineage.NoSearch || g.site.Search == nil {
		return nil
	}
	return g.site.Search(ctx, d)
}

// awaitDecision returns a refusal as its error, once it is final.
func (g *Guard) awaitDecision(ctx context.Context) (lineage.Decision, error) {
	for began, logged := time.Now(), false; ; logged = true {
		expired := time.Since(began) > g.topic.MemberExpiry()
		d, err := g.decideStart(ctx)
		if err != nil || !d.Provisional || expired {
			return d, cmp.Or(err, d.Refusal)
		}
		if !logged {
			g.logRival(d.Bound)
		}
		if !task.Sleep(ctx, control.RecheckAfter) {
			return d, ctx.Err()
		}
	}
}

func (g *Guard) decideStart(ctx context.Context) (d lineage.Decision, err error) {
	ctx, cancel := context.WithTimeout(ctx, g.requestTimeout())
	defer cancel()
	if _, err := g.site.Refresh(ctx); err != nil {
		return d, err
	}
	stored, err := g.loadLanes(ctx, g.topic.Lanes)
	if err != nil {
		return d, err
	}
	if g.topic.Flows == 0 { // At-least-once delivery saves no progress, and repeats the rows that a crash leaves unmarked.
		stored.Listed = func(ctx context.Context, row event.RowID) (bool, error) {
			_, err := g.listed(ctx, row) // A newer release's progress must still stop this relay.
			return true, err
		}
	}
	// The record can be far back in its partition, so it is read only if the lanes are not enough to admit the table.
	if d, err = lineage.Decide(ctx, g.site, stored, lineage.Start); err != nil || d.Refusal == nil && d.Bound.Table != "" && !d.Bound.NoLanes {
		return d, err
	}
	if stored.Record, err = g.loadRecord(ctx); err != nil {
		return d, err
	}
	return lineage.Decide(ctx, g.site, stored, lineage.Start)
}

// CheckLane refuses the takeover of a lane that another outbox, or a later release, has committed to since Admit. Otherwise it
// adopts the lane's binding, which this relay is about to replace.
func (g *Guard) CheckLane(o control.Offset) error {
	err := cmp.Or(o.CheckFormat(), g.site.CheckLane(o.Metadata.Binding))
	if err == nil {
		g.site.Adopt(bindingOf(o))
	}
	return err
}

func (g *Guard) requestTimeout() time.Duration {
	return g.topic.Conn.Stretch(g.topic.Conn.Config.RequestTimeout)
}
