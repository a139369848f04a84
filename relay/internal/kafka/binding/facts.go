package binding

import (
	"context"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// Remember makes the Guard keep the outbox's facts once it has admitted the relay.
func (g *Guard) Remember(o facts.Options) {
	o.SameTable, o.Optional = g.BindsThisTable, g.site.NoLanes
	g.Facts = facts.NewBook(g.topic, o)
}

// BindsThisTable reports whether another outbox name is known to be bound to the Guard's table, as after a change of name.
func (g *Guard) BindsThisTable(ctx context.Context, outbox string) bool {
	other := &Guard{topic: control.New(g.topic.Conn, control.Options{Outbox: outbox})}
	if partitions, _ := other.topic.Lookup(ctx); len(partitions) == 0 || g.site.Table == nil {
		return false
	}
	record, err := other.loadRecord(ctx)
	if err == nil {
		_, err = g.site.Refresh(ctx)
	}
	if err != nil || record.Table == "" {
		return false
	}
	d, err := lineage.Decide(ctx, g.site, lineage.Stored{Record: record, Expired: true, Running: true}, lineage.Confirm)
	return err == nil && d.Relation <= lineage.Successor
}

// resize keeps the facts of a control topic that must be recreated for fewer lanes.
func (g *Guard) resize(ctx context.Context, s Survey) (err error) {
	known := new(facts.Set)
	if s.Lanes > g.topic.Lanes {
		if known, err = facts.Read(ctx, g.topic); err != nil {
			return err
		}
	}
	return g.topic.Resize(ctx, s.Lanes, func(ends map[int32]control.Edge) error {
		if err := known.WriteTo(ctx, g.topic); err != nil {
			return err
		}
		if s.Lanes == 0 {
			if err := facts.Begin(ctx, g.topic); err != nil {
				return err
			}
		}
		return g.bind(ctx, s.Next, ends)
	})
}
