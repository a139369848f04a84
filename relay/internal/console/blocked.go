package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

// maxBlockedKeys bounds a listing.
const maxBlockedKeys = 500

func init() {
	register(
		route{"GET", "/blocked", Viewer, asPage("blocked", (*Server).listBlocked)},
		route{"GET", "/api/v1/blocked", Viewer, asJSON((*Server).listBlocked)},
	)
	planners["release-keys"] = (*Server).planRelease
}

type blockedList struct {
	Group string        `json:"group"`
	Keys  []blocked.Key `json:"keys"`
	More  bool          `json:"more"`
	Inbox bool          `json:"inbox"` // the group's inbox_parked is in this database; otherwise only Kafka was read

	Waiting []waits.Wait `json:"waiting"` // events that have not been given up, so their keys cannot be released
	// UnlistedKeys wait too, but the consumer has not named them. Any key that is not listed may be among them.
	UnlistedKeys int `json:"unlisted_keys,omitempty"`

	Cut     bool        `json:"-"` // There are more than maxBlockedKeys.
	Unread  bool        `json:"-"` // Not all waits could be read.
	Stopped bool        `json:"-"` // Whole partitions wait, and the key may be in one of them.
	Gaps    []waits.Gap `json:"-"`

	group             ops.GroupDeadLetters
	deadTopic, caveat string
}

// withGroup gives access to a group's topics, and to the relay's database if inbox is set.
func (s *Server) withGroup(ctx context.Context, name string, inbox bool, f func(*blocked.Group) error) error {
	g := &blocked.Group{Name: name, Cluster: s.Config.Cluster, Backdated: s.Config.Record.Timestamp != ""}
	if inbox {
		b, err := s.backend(ctx)
		if err != nil {
			return err
		}
		g.Table = b.Store.Queue().SQL()
	}
	return f(g)
}

func (s *Server) blockedKeys(ctx context.Context, group, key string) (*blockedList, error) {
	known, err := s.consumerGroup(ctx, group)
	if err != nil {
		return nil, err
	}
	list := &blockedList{Group: known.Name, group: *known}
	err = s.withGroup(ctx, known.Name, true, func(g *blocked.Group) (err error) {
		if list.Inbox, err = g.InTable(ctx); err != nil {
			return err
		}
		if !list.Inbox {
			g.Table = nil
		}
		if list.Keys, err = g.List(ctx, key); err != nil {
			return deadLetterError(err)
		}
		list.deadTopic, list.caveat = g.DeadTopic, g.Caveat
		return nil
	})
	list.Keys = slices.DeleteFunc(list.Keys, func(k blocked.Key) bool { return !slices.Contains(known.Topics, k.Topic) })
	return list, err
}

func (s *Server) listBlocked(r *http.Request) (*blockedList, error) {
	list, err := s.blockedKeys(r.Context(), r.URL.Query().Get("group"), r.URL.Query().Get("key"))
	if err != nil {
		return nil, err
	}
	if list.Keys = slices.DeleteFunc(list.Keys, blocked.Key.Skipped); len(list.Keys) > maxBlockedKeys {
		list.Keys, list.Cut = list.Keys[:maxBlockedKeys], true
	}
	found := s.findWaits(r.Context(), list.group)
	key := r.URL.Query().Get("key")
	shown := waits.Condense(waits.OfKey(found.Waits, key))
	list.Waiting, list.Cut = shown[:min(len(shown), maxBlockedKeys)], list.Cut || len(shown) > maxBlockedKeys
	if named := slices.ContainsFunc(shown, func(w waits.Wait) bool { return w.Key != "" }); key == "" || !named && len(list.Keys) == 0 {
		list.UnlistedKeys, list.Unread = found.UnlistedKeys(), found.Partial
		list.Stopped = key != "" && slices.ContainsFunc(found.Waits, waits.Wait.WholePartition)
	}
	list.More = list.Cut || list.Unread || list.Stopped || list.UnlistedKeys > 0
	if found.HasGap(list.Group) {
		found.Replays = []waits.Replays{s.findRepairs(r.Context(), list.group.ConsumerGroup, true)}
		list.Gaps = found.Gaps()
	}
	return list, nil
}

type keyPlan struct {
	Group, DeadTopic string
	Keys             []blocked.Key
	Inbox            bool
}

func (s *Server) planRelease(ctx context.Context, query url.Values) (*plan, error) {
	for name := range query {
		if name != "group" && name != "key" {
			return nil, invalidActionRequest(fmt.Errorf("unknown parameter %q; use group and key", clipText(40, name)))
		}
	}
	wanted, only := query["key"], ""
	if len(wanted) == 0 {
		return nil, problem(http.StatusBadRequest, "deadletters.missing_parameter", "key")
	} else if len(wanted) == 1 {
		only = wanted[0]
	}
	list, err := s.blockedKeys(ctx, query.Get("group"), only)
	if err != nil {
		return nil, err
	}
	keys := slices.DeleteFunc(list.Keys, func(k blocked.Key) bool { return only == "" && !slices.Contains(wanted, k.Key) })
	err = s.withGroup(ctx, list.Group, false, func(g *blocked.Group) error {
		g.DeadTopic = list.deadTopic
		return g.Locate(ctx, keys)
	})
	if err != nil {
		return nil, deadLetterError(err)
	}
	p := &plan{Count: int64(len(keys)), Keys: &keyPlan{list.Group, list.deadTopic, keys, list.Inbox}, Args: []string{"inbox", "release", "--group", list.Group, "--key", cmp.Or(only, "KEY")}}
	for _, k := range keys[:min(len(keys), deadLetterSample)] {
		p.Sample = append(p.Sample, planItem{EventID: k.Events[0].ID, Key: &k.Key, Error: cmp.Or(k.Events[0].Error, k.State)})
	}
	lost, open := blocked.Count(keys, blocked.Lost), blocked.Count(keys, blocked.Dead)
	if old := len(blocked.BeforeHorizon(keys...)); old > 0 {
		open -= old
		p.Warnings = append(p.Warnings, fmt.Sprintf("records from before the inbox's horizon (%d) will be discarded, because they may have been applied", old))
	}
	if open > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("open records (%d) will be replayed; fix the cause first, or the key is blocked again", open))
	}
	if found := blocked.Count(keys, blocked.Recoverable); found > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("events without an open record that Kafka still has (%d) will be replayed", found))
	}
	if undone := blocked.Count(keys, blocked.Undone); undone > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("discards that the consumer's database lacks (%d) will be repeated", undone))
	}
	if lost > 0 {
		p.Warnings = append(p.Warnings, fmt.Sprintf("events whose records are gone (at least %d) will not be applied, unless you replay them from the outbox", lost))
		if list.caveat != "" {
			p.Warnings = append(p.Warnings, list.caveat)
		}
	}
	return p, nil
}

func (s *Server) runRelease(ctx context.Context, p *keyPlan, x execution) (out outcome, err error) {
	b, err := s.backend(ctx)
	if err != nil {
		return out, err
	}
	for _, k := range p.Keys {
		for _, e := range k.Events {
			out.EventIDs = append(out.EventIDs, e.ID)
		}
	}
	audit := ops.Audit{Table: s.Config.Table().Name, Actor: x.Actor, Reason: x.Reason}
	out.AuditID, err = ops.Audited(ctx, b.Store.Queue().SQL(), audit, "release-keys", blocked.Selection(p.Group, p.Keys), x.Warn, func() (events int64, err error) {
		err = s.withGroup(ctx, p.Group, p.Inbox, func(g *blocked.Group) error {
			g.DeadTopic, g.Reason = p.DeadTopic, x.Reason
			var again error
			for i := range p.Keys {
				res, err := g.Release(ctx, p.Keys[i:i+1], x.Actor)
				if events += int64(res.GivenUp + res.Replayed + res.Discarded); err != nil {
					return err
				}
				if res.Blocked > 0 {
					again = blocked.ErrBlockedAgain
					continue
				}
				out.Done++
				x.Progress(out.Done, false)
			}
			return again
		})
		return events, err
	})
	return out, err
}
