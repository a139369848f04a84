package binding

import (
	"cmp"
	"context"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	guardTimeout = 10 * time.Second
	// A relay waits so long for a control topic that may recover. It cannot wait for ever, because it does not need one.
	recordWait = time.Minute
	// The last save delays a restart after a lost lock, so it is short.
	lastSaveTimeout = 2 * time.Second
	saveEvery       = 2 * time.Second
	resampleEvery   = time.Minute
)

// NoLanes guards a relay that joins no group, by the record alone. Such a relay may lack the ACLs of the control topic, and
// may share its outbox.name with unrelated tables, so neither stops it.
type NoLanes struct {
	guard     *Guard
	unchecked bool            // Admit could not read the record, but a later call may.
	saved     lineage.Binding // It is the zero value unless the name is bound to this table.
}

// WithoutLanes makes no request.
func (g *Guard) WithoutLanes() *NoLanes { return &NoLanes{guard: g} }

// Predict returns what Admit would decide. It changes nothing.
func (n *NoLanes) Predict(ctx context.Context) (lineage.Decision, error) {
	var record lineage.Binding
	partitions, err := n.guard.topic.Lookup(ctx)
	if len(partitions) > 0 {
		record, err = n.guard.loadRecord(ctx)
	}
	if err != nil {
		return lineage.Decision{}, n.guard.topic.ExplainForbidden(err)
	}
	return n.decide(ctx, record)
}

func (n *NoLanes) decide(ctx context.Context, record lineage.Binding) (lineage.Decision, error) {
	if _, err := n.guard.site.Refresh(ctx); err != nil {
		return lineage.Decision{}, err
	}
	return lineage.Decide(ctx, n.guard.site, lineage.Stored{Record: record, Expired: true}, lineage.Start)
}

// Admit returns an error if the table is a copy. Otherwise it binds the name, if that is free.
func (n *NoLanes) Admit(ctx context.Context) error {
	g, first := n.guard, !n.unchecked
	record, err := n.awaitRecord(ctx)
	if n.unchecked = err != nil && diagnosis.As(err) == nil; err != nil {
		if first && ctx.Err() == nil {
			g.topic.Conn.Log.Warn("the control topic is unavailable, so a copy of this table will not be recognized, and neither will a lost field rule or a topic's new partitions", "error", err)
		}
		return ctx.Err()
	}
	d, err := n.decide(ctx, record)
	if err = cmp.Or(err, d.Refusal); err == nil {
		err = g.search(ctx, d)
	}
	if err != nil {
		return err
	}
	if d.Relation == lineage.Another {
		g.topic.Conn.Log.Warn("outbox.name belongs to another table; give this outbox a unique name, and its own topics if its database is a copy, such as staging",
			"other_table", record.Table, "advice", diagnosis.Say("if this table replaces the other, ").Then(control.HintReset))
		return nil
	}
	if first { // Later on, keys may have been hashed over other counts, and would move back.
		if err := g.Facts.Open(ctx, record.Table == ""); err != nil {
			return err
		}
	}
	g.site.Adopt(record)
	n.resample(ctx)
	n.saved = record
	n.save(ctx, guardTimeout)
	return nil
}

// awaitRecord creates the control topic if it is missing. It gives up at once if an operator would have to act.
func (n *NoLanes) awaitRecord(ctx context.Context) (record lineage.Binding, err error) {
	topic := n.guard.topic
	for began := time.Now(); ; {
		loading, cancel := context.WithTimeout(ctx, guardTimeout)
		if err = topic.Open(loading); err == nil {
			record, err = n.guard.loadRecord(loading)
		}
		cancel()
		if err = topic.ExplainForbidden(err); err == nil || diagnosis.As(err) != nil || time.Since(began) > recordWait || !task.Sleep(ctx, control.RecheckAfter) {
			return record, err
		}
	}
}

// Keep updates the record until ctx ends, and once more then, because a short run finds its sample late.
func (n *NoLanes) Keep(ctx context.Context) {
	for n.unchecked && task.Sleep(ctx, saveEvery) {
		if err := n.Admit(ctx); diagnosis.As(err) != nil {
			n.guard.topic.Conn.Log.Error("this relay will be refused at its next start", "error", err)
		}
	}
	if n.saved.Table == "" {
		return
	}
	for sampledAt := time.Now(); task.Sleep(ctx, saveEvery); n.save(ctx, guardTimeout) {
		if time.Since(sampledAt) > n.guard.topic.Conn.Options.Shared.Interval(resampleEvery) {
			sampledAt = time.Now()
			n.resample(ctx)
		}
	}
	n.save(context.WithoutCancel(ctx), lastSaveTimeout)
}

// resample also follows a restart that a pooler has hidden. The relay's own reads report the database's errors.
func (n *NoLanes) resample(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	if _, err := n.guard.site.Refresh(ctx); err == nil {
		_ = n.guard.site.Resample(ctx)
	}
}

func (n *NoLanes) save(ctx context.Context, limit time.Duration) {
	if own := n.guard.site.Binding(); !n.saved.Covers(own) {
		n.saved, n.guard.unsaved = own, true
	}
	n.guard.save(ctx, limit)
}
