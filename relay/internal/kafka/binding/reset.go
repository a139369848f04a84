package binding

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/task"
)

// Survey is the final state of a group without members, as a command sees it.
type Survey struct {
	// State has all progress in Sent.
	control.State
	Decision lineage.Decision
	// Next is the binding that Rebind stores.
	Next lineage.Binding

	ends map[int32]control.Edge
}

// Survey waits for the group to be empty and, unless dryRun is set, ends its open transactions. It leaves the lanes as they
// are. A refusal is returned as the error.
func (g *Guard) Survey(ctx context.Context, intent lineage.Intent, dryRun bool) (s Survey, err error) {
	t := g.topic
	defer func() { err = t.ExplainForbidden(err) }()
	if err := t.Conn.Reach(ctx); err != nil {
		return s, err
	}
	if err := g.awaitEmpty(ctx, t.MemberExpiry()); err != nil {
		return s, err
	}
	if !dryRun {
		if err := t.FenceAll(ctx); err != nil {
			return s, err
		}
	}
	read := func() (err error) {
		if s.State, s.ends, err = t.ReadState(ctx, !dryRun); err != nil {
			return err
		}
		return t.DropReplays(ctx, &s.Old)
	}
	if err = t.Retry(ctx, read); err == nil && g.site.Table != nil {
		err = t.Retry(ctx, func() (err error) {
			s.Decision, err = g.decideReset(ctx, intent, s.Lanes)
			return cmp.Or(err, s.Decision.Refusal)
		})
		t.Recognized.Store(err == nil && s.Decision.Relation <= lineage.Successor)
	}
	if err == nil && s.Table != t.Table && t.IsOwn(s.Table) { // The first read took its progress for another table's.
		err = t.Retry(ctx, read)
	}
	s.Sent, s.Old, s.Next = append(s.Sent, s.Old...), nil, g.site.Rebound(s.Decision)
	return s, err
}

func (g *Guard) decideReset(ctx context.Context, intent lineage.Intent, lanes int32) (d lineage.Decision, err error) {
	var stored lineage.Stored
	if _, err = g.site.Refresh(ctx); err == nil && lanes > 0 {
		if stored, err = g.loadLanes(ctx, lanes); err == nil {
			stored.Record, err = g.loadRecord(ctx)
		}
	}
	if err != nil {
		return d, err
	}
	return lineage.Decide(ctx, g.site, stored, intent)
}

// Rebind stores the survey's binding with the configured number of lanes, and discards the positions and the progress. The
// table must show all of that progress as sent by then.
func (g *Guard) Rebind(ctx context.Context, s Survey) (err error) {
	t := g.topic
	defer func() { err = t.ExplainForbidden(err) }()
	s.Next.Relay = t.Relay
	if s.Lanes > 0 && s.Decision.Bound.Table == "" { // An administrator has created the topic in advance.
		if err := facts.Begin(ctx, t); err != nil {
			return err
		}
	}
	if s.Lanes > 0 {
		if err := t.Retry(ctx, func() error { return g.bind(ctx, s.Next, s.ends) }); err != nil {
			return err
		}
	}
	if s.Lanes != t.Lanes {
		if err := g.resize(ctx, s); err != nil {
			return err
		}
	}
	if err := t.RepairSettings(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, guardTimeout)
	defer cancel()
	if _, err := g.write(ctx, s.Next); err != nil && s.Next.NoLanes { // With lanes, the offsets suffice until a relay writes it.
		return fmt.Errorf("record the binding of the outbox name: %w", err)
	}
	return nil
}

// awaitEmpty gives the sessions of relays that were killed time to expire.
func (g *Guard) awaitEmpty(ctx context.Context, limit time.Duration) error {
	for began, logged := time.Now(), false; ; logged = true {
		members, err := g.topic.Members(ctx)
		if err != nil || len(members) == 0 {
			return err
		}
		names := make([]string, len(members))
		for i, m := range members {
			names[i] = fmt.Sprintf("%q at %s", m.Client, m.Host)
		}
		list := strings.Join(names, ", ")
		if time.Since(began) >= limit {
			return diagnosis.Conflict.New("group "+g.topic.Name, "has running members: "+list).
				Say("if they relay this outbox, stop them, then repeat the command\notherwise give this outbox a unique outbox.name")
		}
		if !logged {
			g.topic.Conn.Log.Info("waiting for the group's members to leave or expire", "members", list, "at_most", limit.String())
		}
		if !task.Sleep(ctx, control.RecheckAfter) {
			return ctx.Err()
		}
	}
}

// bind commits offsets that name this table and hold no position and no progress. The broker rejects that if a relay has
// joined meanwhile.
func (g *Guard) bind(ctx context.Context, b lineage.Binding, ends map[int32]control.Edge) error {
	metadata := progress.Metadata{Format: progress.Format, Binding: b}.Encode()
	commits := make(map[int32]control.Commit, len(ends))
	for lane, end := range ends {
		commits[lane] = control.Commit{Offset: end.Offset, Metadata: metadata}
	}
	err := g.topic.CommitOffsets(ctx, control.NoMember, commits)
	if errors.Is(err, kerr.UnknownMemberID) {
		if running := g.awaitEmpty(ctx, 0); running != nil {
			return running
		}
	}
	if err != nil {
		return fmt.Errorf("reset the lanes' offsets: %w", err)
	}
	return nil
}
