package kafka

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// Two MySQL servers can have the same table identity, and so do a primary and the replica that replaces it. Two
// things tell a second outbox from a failover: its rows differ, or both servers stay in use.

const (
	originEvery   = 2 * time.Second
	originTimeout = 3 * time.Second
)

// origins is what a group knows of its relay's database server. Group.mu guards it.
type origins struct {
	current *position.Origin // never modified; nil without GroupOptions.Server
	used    []string         // servers that this relay has been on
}

// refreshOrigin updates what is stored with the lanes' offsets.
func (g *Group) refreshOrigin(ctx context.Context) (position.Origin, error) {
	now, err := g.o.Server.Origin(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.origins.current
	if err != nil {
		if before != nil {
			now = *before
			now.Down, g.origins.current = true, &now
		}
		return now, fmt.Errorf("identify the database server: %w", err)
	}
	if now.Since = time.Now().UnixMilli(); before != nil {
		now.Since = before.Since
	}
	g.origins.current = &now
	if !slices.Contains(g.origins.used, now.Server) {
		g.origins.used = append(g.origins.used, now.Server)
	}
	return now, nil
}

// sameOrigin reports whether n was written for this table on a server that this relay has used.
func (g *Group) sameOrigin(n note) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return n.Origin != nil && slices.Contains(g.origins.used, n.Origin.Server)
}

// rival finds a member of the group that works on another server and has precedence over this relay.
func (g *Group) rival(ctx context.Context, joined bool) (*note, error) {
	probing, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, g.lend.cfg.requestTimeout)
	defer cancel()
	if !joined {
		probing = ctx
	}
	mine, err := g.refreshOrigin(probing)
	if err != nil || mine.Down {
		return nil, err
	}
	lanes, err := g.offsetFetch(ctx, allLanes(g.o.Lanes), false)
	if err != nil {
		return nil, err
	}
	visible := joined && slices.ContainsFunc(lanes, func(l left) bool { return l.note.Run == g.runID })
	seen := map[string]bool{g.runID: true}
	for _, l := range lanes {
		n := l.note
		if seen[n.Run] || g.sameOrigin(n) {
			continue
		}
		seen[n.Run] = true
		var suspect bool
		switch o := n.Origin; {
		case o == nil && !joined && n.Run != "" && n.Member == "":
			// Earlier versions store no origin, but hold a lock on their server.
			shared, err := g.o.Server.Shared(ctx)
			if err != nil {
				return nil, err
			}
			suspect = !shared
		case o != nil && !joined:
			if differs, err := g.o.Server.Contradicts(ctx, *o); err != nil {
				return nil, err
			} else if differs {
				return nil, g.boundElsewhere(fmt.Sprintf("belongs to %s on another server, which holds different events (relay %s)", n.Table, n.Relay))
			}
			suspect = !o.Down
		case o != nil:
			suspect = !o.Down && (!visible || o.Since < mine.Since || o.Since == mine.Since && n.Run < g.runID)
		}
		if !suspect {
			continue
		}
		members, err := describeMembers(ctx, g.lend.current().Client, g.topic)
		if err != nil {
			return nil, err
		}
		if members.has(n) {
			return &n, nil
		}
	}
	return nil, nil
}

// memberExpiry is how long a relay that died can still be listed as a member, with a margin.
func (g *Group) memberExpiry() time.Duration {
	session := max(g.o.SessionTimeout, 10*time.Second)
	if g.lend.cfg.consumerProtocol {
		session = 45 * time.Second // the brokers' default
	}
	return session + 5*time.Second
}

// checkOrigin returns nil once there is no rival. After a failover a rival soon dies, follows, or reports its server
// as down; one that does none of these has an outbox of its own.
func (g *Group) checkOrigin(ctx context.Context, joined bool) error {
	if g.o.Server == nil {
		return nil
	}
	for began, logged := time.Now(), false; ; logged = true {
		expired := time.Since(began) > g.memberExpiry()
		n, err := g.rival(ctx, joined)
		switch {
		case err != nil || n == nil:
			return err
		case expired:
			return g.boundElsewhere(fmt.Sprintf("belongs to %s on another server, where relay %s is running", n.Table, n.Relay))
		case !logged:
			g.log.Info("a member of the group is not on this database server; waiting for it to leave or fail over", "member", n.Relay)
		}
		if err := rest(ctx, lookAgain); err != nil {
			return err
		}
	}
}

// watchOrigin keeps the origin current, and catches rivals that started at the same time as this relay.
func (g *Group) watchOrigin(ctx context.Context) {
	for g.o.Server != nil && rest(ctx, originEvery) == nil {
		// Outages are reported by the reads and writes that they stop.
		if setup := relay.AsSetup(g.checkOrigin(ctx, true)); setup != nil && setup.Kind == relay.SetupConflict {
			g.fail(setup)
			return
		}
	}
}

func (g *Group) boundElsewhere(reason string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.o.Name, Reason: reason,
		Fix: "if that is another outbox, give this one a unique outbox.name\nif this table replaces the other (a rename, pg_upgrade, a move, a restore) or relay.after_send changed to or from leave, " + hintReset}
}
