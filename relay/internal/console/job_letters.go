package console

import (
	"context"
	"net/url"
	"slices"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// letterStates are those of the events of a job on dead letters or keys, in the order of its page.
var letterStates = []string{"open", repairUnapplied, repairUnconfirmed, "others_unapplied", "discard_unread", repairUnknown, "no_letter", "closed", "discarded"}

// countLetters says what the consumer has made of a job's events.
func (s *Server) countLetters(ctx context.Context, d *jobDetail) error {
	g, err := s.consumerGroup(ctx, d.Filter.Get("group"))
	if err != nil {
		return err
	}
	ids := slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(d.EventIDs))), func(id string) bool { return id == "" })
	found := s.findRepairs(ctx, g.ConsumerGroup, false)
	newest, err := newestLetters(ctx, g, ids)
	if err != nil {
		return deadLetterError(err)
	}
	byState, unread := map[string][]string{}, map[string]string{}
	for _, r := range found.Records {
		_, named := slices.BinarySearch(ids, r.EventID)
		switch {
		case named && r.Discard:
			unread[r.EventID] = "discard_unread"
		case named:
			unread[r.EventID] = stateOfRepair(r)
		case !r.Discard && r.By == d.Actor && r.At.UnixMilli() >= d.StartedAt.UnixMilli() && !r.At.After(d.FinishedAt):
			// The job does not name events without an id, those beyond its first, or those that it followed.
			byState["others_unapplied"] = append(byState["others_unapplied"], r.EventID)
		}
	}
	for _, id := range ids {
		state := "closed"
		switch l, known := newest[id]; {
		case l.State == string(deadletters.Open):
			state = "open"
		case l.State == string(deadletters.Discarded) && (unread[id] == "" || l.OtherClient):
			state = "discarded"
		case unread[id] != "":
			state = unread[id]
		case !known:
			state = "no_letter"
		case found.Partial:
			state = repairUnknown
		}
		byState[state] = append(byState[state], id)
	}
	for _, state := range letterStates {
		count := stateCount{State: state, Count: len(byState[state])}
		if state == "open" {
			count.URL = s.listIDs("/deadletters", url.Values{"group": {g.Name}}, byState[state])
		}
		if count.Count > 0 {
			d.Now = append(d.Now, count)
		}
	}
	d.NoMembers = found.NoMembers && d.awaitsConsumer()
	return nil
}

// newestLetters returns each event's open record, or else its newest.
func newestLetters(ctx context.Context, g *ops.GroupDeadLetters, ids []string) (map[string]ops.DeadLetter, error) {
	newest := map[string]ops.DeadLetter{}
	if len(ids) == 0 {
		return newest, nil
	}
	all := deadletters.Filter{IDs: ids, States: []deadletters.State{deadletters.Open, deadletters.Replayed, deadletters.Discarded}}
	for page := (ops.DeadLetterPage{}); ; {
		var err error
		if page, err = g.List(ctx, all, page.Next, ops.DefaultLimit); err != nil {
			return nil, err
		}
		for _, l := range page.Letters {
			if id := plainText(l.EventID); newest[id].State != string(deadletters.Open) {
				newest[id] = l
			}
		}
		if page.Next == "" {
			return newest, nil
		}
	}
}
