package console

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

// These say what has become of a dead letter's replay or discard. Closing the record only asks the consumer.
const (
	repairUnapplied   = "unapplied"
	repairUnconfirmed = "unconfirmed" // Another key holds the offset back.
	repairRead        = "read"
	repairUnknown     = "unknown"
)

// findRepairs returns the replays and discards that a group has not finished. Its offsets must be older than the reading of
// its dead letters, or a replay that fails again could be missed in both. An error makes the result Partial.
func (s *Server) findRepairs(ctx context.Context, g ops.ConsumerGroup, hasGap bool) (found waits.Replays) {
	err := s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) (err error) {
		found, err = s.Overview.Watcher().Replays(ctx, client, g, hasGap)
		return err
	})
	found.Partial = found.Partial || err != nil
	if len(found.Records) > 0 {
		found.Records = s.notInInbox(ctx, g.Name, found.Records)
	}
	return found
}

// notInInbox corrects what the offsets say, if the group's inbox is in the relay's database.
func (s *Server) notInInbox(ctx context.Context, group string, records []waits.Replay) (left []waits.Replay) {
	b, err := s.backend(ctx)
	if err != nil {
		return records
	}
	table, ids := b.Store.Queue().SQL(), make([]inboxtable.Identity, len(records))
	// Looking first keeps errors out of the log of a database without an inbox.
	if rows, _ := table.Query(ctx, table.DB().TableExists([]string{"inbox_parked"})); len(rows) == 0 {
		return records
	}
	for i := range records {
		ids[i].ID = records[i].EventID
	}
	states, err := inboxtable.Group{Name: group, Table: table}.Lookup(ctx, ids)
	if err != nil {
		return records
	}
	for i, r := range records {
		if r.Unconfirmed = r.Unconfirmed && states[i] != inboxtable.Parked; states[i] != inboxtable.Applied {
			left = append(left, r)
		}
	}
	return left
}

func stateOfRepair(r waits.Replay) string {
	if r.Unconfirmed {
		return repairUnconfirmed
	}
	return repairUnapplied
}

// repairStatus is what has become of one record's replay or discard.
type repairStatus struct {
	State     string `json:"state"`
	NoMembers bool   `json:"no_members,omitempty"`
}

// Pending reports whether the consumer has yet to finish it.
func (r *repairStatus) Pending() bool {
	return r != nil && (r.State == repairUnapplied || r.State == repairUnconfirmed)
}

// repairOf returns nil for an open record, and for a discard that its client need not read.
func (s *Server) repairOf(ctx context.Context, g ops.ConsumerGroup, l *deadletters.Letter) *repairStatus {
	if l.State == deadletters.Open || l.State == deadletters.Discarded && l.Facts.OtherClient {
		return nil
	}
	found := s.findRepairs(ctx, g, false)
	switch i := slices.IndexFunc(found.Records, func(r waits.Replay) bool { return r.IsOf(l.Position) }); {
	case i >= 0:
		return &repairStatus{stateOfRepair(found.Records[i]), found.NoMembers}
	case found.Partial:
		return &repairStatus{State: repairUnknown}
	}
	return &repairStatus{State: repairRead}
}
