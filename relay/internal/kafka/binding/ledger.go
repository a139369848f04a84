package binding

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// loadLanes reads the group's offsets and members.
func (g *Guard) loadLanes(ctx context.Context, lanes int32) (stored lineage.Stored, err error) {
	offsets, err := g.topic.FetchOffsets(ctx, control.AllLanes(lanes), false)
	if err != nil {
		return stored, err
	}
	stored.Expired = !slices.ContainsFunc(offsets, func(o control.Offset) bool { return o.Offset >= 0 })
	var members control.Members
	if g.site.Table != nil {
		if members, err = g.otherMembers(ctx, offsets); err != nil {
			return stored, err
		}
	}
	stored.Running, stored.Listed = len(members) > 0, g.listed
	for _, o := range offsets {
		if err := o.CheckFormat(); err != nil {
			return stored, err
		}
		stored.Lanes = append(stored.Lanes, lineage.Lane{Binding: bindingOf(o), Live: members.Has(o.Metadata)})
	}
	return stored, nil
}

// otherMembers leaves out this relay. A static member stays listed after it has stopped, so it also leaves out this relay's former
// run, and those that have recorded their stop.
func (g *Guard) otherMembers(ctx context.Context, offsets []control.Offset) (control.Members, error) {
	members, err := g.topic.Members(ctx)
	return slices.DeleteFunc(members, func(m control.MemberInfo) bool {
		stopped := slices.ContainsFunc(offsets, func(o control.Offset) bool { return o.Metadata.Stopped && o.Metadata.Member == m.ID })
		return stopped || m.Client == g.topic.Run || m.Instance != "" && m.Instance == g.topic.Conn.Config.InstanceID
	}), err
}

// bindingOf dates the last event of 0.4.0, which recorded no time for it, by the lane's last transaction.
func bindingOf(o control.Offset) lineage.Binding {
	b := o.Metadata.Binding
	if b.Origin != nil && b.Origin.LastAt == 0 {
		b.Origin = new(*b.Origin)
		b.Origin.LastAt = o.Metadata.At
	}
	return b
}

// listed implements lineage.Stored.Listed.
func (g *Guard) listed(ctx context.Context, row event.RowID) (bool, error) {
	state, _, err := g.topic.ReadState(ctx, false)
	return slices.ContainsFunc(append(state.Sent, state.Old...), func(s event.SentRow) bool { return s.Row == row }), err
}

// loadRecord needs no access to the group. A missing or damaged record leaves the name free.
func (g *Guard) loadRecord(ctx context.Context) (b lineage.Binding, err error) {
	stored, err := g.topic.LastPlainHeader(ctx, progress.BindingKey)
	if err != nil {
		return b, fmt.Errorf("read the binding of the outbox name: %w", err)
	}
	if json.Unmarshal(stored, &b) != nil {
		b = lineage.Binding{}
	}
	return b, nil
}

// save merges this relay's binding into the record if it is unsaved. The next call checks that its address is still there.
// It returns the record if it has written one.
func (g *Guard) save(ctx context.Context, limit time.Duration) (written *kgo.Record) {
	if !g.unsaved && !g.unverified {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	stored, err := g.loadRecord(ctx)
	if err == nil {
		sameServer, listed := g.site.HasUsed(stored.Origin), stored.Origin != nil && g.site.Addresses.In(stored.Origin.Addresses)
		if sameServer || listed {
			g.site.Adopt(stored)
		}
		own := g.site.Binding()
		if g.unverified = (g.unsaved || sameServer && !listed) && !stored.Covers(own); g.unverified {
			written, err = g.write(ctx, own)
		}
		g.unsaved = err != nil
	}
	if err != nil {
		g.topic.Conn.Log.Debug("cannot record the outbox's table in the control topic", "error", err)
	}
	return written
}

func (g *Guard) write(ctx context.Context, b lineage.Binding) (*kgo.Record, error) {
	b.Relay = g.topic.Relay
	value, _ := json.Marshal(b) // Every field encodes.
	results, err := g.topic.Produce(ctx, progress.BindingRecord(g.topic.Name, value))
	if err = cmp.Or(err, results.FirstErr()); err != nil {
		return nil, err
	}
	return results[0].Record, nil
}
