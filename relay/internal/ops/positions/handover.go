package positions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/offsetmeta"
	"github.com/postrider/postrider/relay/internal/event"
)

// HasOffsets reports whether Kafka has any of the group.
func (g *Group) HasOffsets() bool { return len(g.offsets) > 0 }

// CopyOffsets gives another group these offsets, except in the topics of this one's copies.
func (g *Group) CopyOffsets(ctx context.Context, to *Group, copies []string) error {
	var offsets kadm.Offsets
	for _, o := range g.offsets.Sorted() {
		if _, exists := g.topics[o.Topic]; !exists || o.Err != nil || o.At < 0 || g.isOwnTopic(o.Topic) || slices.Contains(copies, o.Topic) {
			continue
		}
		report, isOurs := offsetmeta.Decode(o.Metadata)
		if report.DeadLetterTopic == g.table.Group+".dead" {
			report.DeadLetterTopic = to.table.Group + ".dead"
		}
		if report.Position != nil {
			o.Metadata = offsetmeta.Report{Position: report.Position, Assigned: report.Assigned, TopicID: report.TopicID, DeadLetterTopic: report.DeadLetterTopic}.Encode()
		} else if isOurs {
			o.Metadata = offsetmeta.Plain(report.DeadLetterTopic)
		}
		offsets.Add(o.Offset)
	}
	return to.commitOffsets(ctx, offsets)
}

// DeleteOffsets removes the group from Kafka, which refuses if a member has joined meanwhile.
func (g *Group) DeleteOffsets(ctx context.Context) error {
	answer, err := g.kafka.DeleteGroup(ctx, g.table.Group)
	switch err = cmp.Or(err, answer.Err); {
	case err == nil, errors.Is(err, kerr.GroupIDNotFound):
		return nil
	case errors.Is(err, kerr.NonEmptyGroup):
		return g.hasMembers()
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return &event.SetupError{Kind: event.SetupPermission, Thing: "group " + g.table.Group, Reason: "this user may not delete it", Fix: "grant Delete on it", Err: err}
	}
	return fmt.Errorf("delete group %s: %w", g.table.Group, err)
}
