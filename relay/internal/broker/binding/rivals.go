package binding

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/progress"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/share"
)

// A rival is a member of the group that works on another database server. After a failover it soon dies, follows, or
// reports its server as down. If it does none of these, the two servers are both in use, and one is a copy.

const (
	originEvery   = 2 * time.Second
	originTimeout = 3 * time.Second
	// Rivals appear when a member joins or a server changes. Later checks only cover what the other members did.
	vigilantFor = time.Minute
	rivalsEvery = 30 * time.Second
)

// admit returns once this relay may share the lanes, or why it may not. With joined, it already does, and yields only
// to a rival that started earlier.
func (g *Guard) admit(ctx context.Context, joined bool) (comparison, error) {
	for began, logged := time.Now(), false; ; logged = true {
		expired := time.Since(began) > g.topic.MemberExpiry()
		s, rival, err := g.findRival(ctx, joined)
		switch {
		case err != nil:
			return s, err
		case rival == nil && !joined && s.Relation > position.Successor:
			if expired || !g.othersMayFollow(ctx, s) {
				return s, g.refusal(s)
			}
		case rival == nil:
			return s, nil
		case expired:
			return s, g.copyRefused(fmt.Sprintf("belongs to %s on another server, where relay %s is running", rival.Table, rival.Relay))
		case !logged:
			g.topic.Conn.Log.Info("a member of the group is not on this database server; waiting for it to leave or fail over", "member", rival.Relay)
		}
		if err := conn.Sleep(ctx, control.RecheckAfter); err != nil {
			return s, err
		}
	}
}

// othersMayFollow reports whether running relays may yet show that what looks like a copy is their own server after a restart.
func (g *Guard) othersMayFollow(ctx context.Context, s comparison) bool {
	if s.Relation != position.Copy || !position.SameTable(s.bound.Table, g.site.Table()) {
		return false
	}
	members, _ := g.members(ctx) // Without an answer, the refusal stands.
	return len(members) > 0
}

func (g *Guard) findRival(ctx context.Context, joined bool) (s comparison, _ *progress.Metadata, err error) {
	ctx, cancel := context.WithTimeout(ctx, g.topic.Conn.Stretch(g.topic.Conn.Config.RequestTimeout))
	defer cancel()
	if joined {
		if g.refreshSite(ctx); g.site.Binding().Origin.Down {
			return s, nil, nil
		}
		s.lanes, err = g.topic.FetchOffsets(ctx, control.AllLanes(g.topic.Lanes), false)
	} else if _, err = g.site.Refresh(ctx); err == nil {
		s, err = g.compare(ctx, g.topic.Lanes)
	}
	for _, l := range s.lanes {
		if err := l.CheckFormat(); err != nil && !joined {
			return s, nil, err
		}
	}
	if err != nil || g.site.Server == nil || s.Relation == position.Another {
		return s, nil, err
	}
	mine := g.site.Binding().Origin
	visible := joined && slices.ContainsFunc(s.lanes, func(l control.Offset) bool { return l.Metadata.Run == g.topic.Run })
	seen := map[string]bool{g.topic.Run: true, "": true}
	for _, l := range s.lanes {
		n := l.Metadata
		if seen[n.Run] || g.site.HasUsed(n.Origin) {
			continue
		}
		seen[n.Run] = true
		var suspect bool
		switch o := n.Origin; {
		case o == nil && !joined && n.Member == "":
			// Earlier releases store no origin, but hold a lock on their server.
			shared, err := g.site.Shared(ctx)
			if err != nil {
				return s, nil, err
			}
			suspect = !shared
		case o != nil:
			suspect = !o.Down && (!visible || o.Since < mine.Since || o.Since == mine.Since && n.Run < g.topic.Run)
		}
		if !suspect {
			continue
		}
		if members, err := g.members(ctx); err != nil || members.Has(n) {
			return s, &n, err
		}
	}
	return s, nil, nil
}

func (g *Guard) members(ctx context.Context) (control.Members, error) {
	ctx, cancel := context.WithTimeout(ctx, g.topic.Conn.Stretch(g.topic.Conn.Config.RequestTimeout))
	defer cancel()
	return g.topic.Members(ctx)
}

// Member is what Watch needs of the relay's part in the group.
type Member interface {
	// Generation changes with each rebalance.
	Generation() int32
	// CommitOwned commits the metadata of the relay's lanes if it has changed, and returns those lanes.
	CommitOwned(ctx context.Context) []int32
}

// refreshSite commits a change of the server at once, because a relay that is starting waits for it.
func (g *Guard) refreshSite(ctx context.Context) (changed bool) {
	before := *g.site.Binding().Origin
	probing, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	// Outages are reported by the reads and writes that they stop.
	if changed, _ = g.site.Refresh(probing); !changed || ctx.Err() != nil {
		return false
	}
	if own := g.member.CommitOwned(ctx); !g.site.Binding().Origin.SameServer(before) && slices.Contains(own, progress.FirstLane) {
		g.Save(ctx)
	}
	return true
}

// Watch keeps the origin current, and catches rivals that started at the same time as this relay. It returns why this
// relay must stop, or nil when there is nothing left to watch.
func (g *Guard) Watch(ctx context.Context, member Member) error {
	g.member = member
	var changedAt, checkedAt time.Time
	generation := int32(-1)
	for g.site.Server != nil && conn.Sleep(ctx, share.Interval(ctx, originEvery)) == nil {
		previous := generation
		if generation = member.Generation(); g.refreshSite(ctx) || generation != previous {
			changedAt = time.Now()
		}
		if time.Since(changedAt) > vigilantFor && time.Since(checkedAt) < share.Interval(ctx, rivalsEvery) {
			continue
		}
		checkedAt = time.Now()
		s, err := g.admit(ctx, true)
		if setup := relay.AsSetup(err); setup != nil && setup.Kind == relay.SetupConflict {
			return setup
		}
		if err == nil && g.unsaved.Load() {
			g.Save(ctx)
		}
		var listed []string
		for _, l := range s.lanes {
			if g.site.HasUsed(l.Metadata.Origin) { // Its relay may reach this server under another address.
				g.site.Adopt(l.Metadata.Origin)
				listed = append(listed, strings.Fields(l.Metadata.Origin.Addresses)...)
			}
		}
		g.unlisted.Store(len(listed) > 0 && g.site.Address != "" && !slices.Contains(listed, g.site.Address))
	}
	return nil
}

// AddressUnlisted reports whether this relay needs a lane to record its database address. Until it has, a restart of the
// server would make that address look like a copy's.
func (g *Guard) AddressUnlisted() bool { return g.unlisted.Load() }
