package binding

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	originEvery   = 2 * time.Second
	originTimeout = 3 * time.Second
	// Rivals appear when a member joins or a server changes. Later checks only cover what the other members did.
	vigilantFor = time.Minute
	rivalsEvery = 30 * time.Second
)

// Member is what Watch needs of the relay's part in the group.
type Member interface {
	// Generation changes with each rebalance.
	Generation() int32
	// CommitOwned commits the metadata of the relay's lanes if it has changed.
	CommitOwned(ctx context.Context)
	// Settled reports whether the relay is a member with no lanes left to take over.
	Settled() bool
	// SkipBinding spares the first lane's next owner from reading the binding record at an offset.
	SkipBinding(offset int64)
}

// Watch keeps the binding current, and catches rivals that started at the same time as this relay. It returns why this
// relay must stop, or nil when there is nothing left to watch.
func (g *Guard) Watch(ctx context.Context, member Member) error {
	if g.site.Table == nil {
		return nil
	}
	g.stopped.Store(false)
	defer g.stopped.Store(g.topic.Conn.Config.InstanceID != "") // The lanes are committed once more as the relay leaves.
	var changedAt, checkedAt time.Time
	generation := int32(-1)
	for task.Sleep(ctx, g.topic.Conn.Options.Shared.Interval(originEvery)) {
		previous := generation
		if generation = member.Generation(); g.refreshSite(ctx, member) || generation != previous {
			changedAt = time.Now()
		}
		if time.Since(changedAt) > vigilantFor && time.Since(checkedAt) < g.topic.Conn.Options.Shared.Interval(rivalsEvery) {
			continue
		}
		checkedAt = time.Now()
		if err := g.awaitRivals(ctx, member); err != nil {
			return err
		}
		if !g.Current().Origin.Down && (!g.throttled() || member.Settled()) {
			if written := g.save(ctx, guardTimeout); written != nil {
				member.SkipBinding(written.Offset)
			}
		}
	}
	return nil
}

// refreshSite commits a change of the server at once, because a relay that is starting waits for it.
func (g *Guard) refreshSite(ctx context.Context, member Member) (changed bool) {
	probing, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	// Outages are reported by the reads and writes that they stop.
	if changed, _ = g.site.Refresh(probing); !changed || ctx.Err() != nil {
		return false
	}
	member.CommitOwned(ctx)
	g.unsaved = true
	return true
}

// awaitRivals returns a refusal if a rival is still a member when a dead one would have expired.
func (g *Guard) awaitRivals(ctx context.Context, member Member) error {
	for began, logged := time.Now(), false; ; logged = true {
		expired := time.Since(began) > g.topic.MemberExpiry()
		rival, found := g.findRival(ctx)
		switch {
		case !found:
			return nil
		case expired:
			return g.site.RefuseRival(rival)
		case !logged:
			g.logRival(rival)
		}
		if !task.Sleep(ctx, control.RecheckAfter) {
			return nil
		}
		g.refreshSite(ctx, member)
	}
}

// findRival returns a member that this relay must yield to. Of two relays with lanes, the later one yields. One without lanes
// always does, because the other cannot see it. If Kafka does not answer, the next check asks again.
func (g *Guard) findRival(ctx context.Context) (rival lineage.Binding, found bool) {
	mine := g.Current().Origin
	if mine.Down {
		return rival, false
	}
	ctx, cancel := context.WithTimeout(ctx, g.requestTimeout())
	defer cancel()
	offsets, _ := g.topic.FetchOffsets(ctx, control.AllLanes(g.topic.Lanes), false)
	visible := slices.ContainsFunc(offsets, func(o control.Offset) bool { return o.Metadata.Run == g.topic.Run })
	members := sync.OnceValues(func() (control.Members, error) { return g.otherMembers(ctx, offsets) })
	for _, o := range offsets {
		switch m := o.Metadata; {
		case g.site.HasUsed(m.Origin):
			g.site.Adopt(bindingOf(o)) // Its relay may reach this server under another address.
		case !g.site.IsRival(m.Binding):
		case !visible || cmp.Or(cmp.Compare(m.Origin.Since, mine.Since), cmp.Compare(m.Run, g.topic.Run)) < 0:
			if others, _ := members(); others.Has(m) {
				return m.Binding, true
			}
		}
	}
	return rival, false
}

func (g *Guard) logRival(b lineage.Binding) {
	g.topic.Conn.Log.Info("a member of the group is not on this database server; waiting for it to leave or fail over", "member", b.Relay)
}
