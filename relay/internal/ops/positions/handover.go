package positions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// HasOffsets reports whether Kafka has any of the group.
func (g *Group) HasOffsets() bool { return len(g.offsets) > 0 }

// RenamedTo returns the group's new name, or "".
func (g *Group) RenamedTo() string { return renamedTo(g.offsets) }

func renamedTo(offsets kadm.OffsetResponses) (name string) {
	offsets.Each(func(o kadm.OffsetResponse) {
		report, _ := offsetmeta.Decode(o.Metadata)
		name = cmp.Or(name, report.RenamedTo)
	})
	return name
}

// RequireCurrentName refuses to treat a database as new to the group if it has the group's rows under another name. Every
// event would be applied again.
func (g *Group) RequireCurrentName(ctx context.Context) error {
	name := g.table.Group
	if len(g.rows) > 0 || len(g.offsets) == 0 {
		return nil
	} else if to := g.RenamedTo(); to != "" {
		return diagnosis.Conflict.New("group "+name, "was renamed to "+to).
			Say("give its consumers and this command the new name\nto go back, drop the old name, and then rename the new one")
	}
	others, err := db.Select(ctx, g.db, func(other *string) []any { return []any{other} },
		"SELECT consumer_group FROM inbox_watermarks WHERE stream = '"+position.SinceRow.Stream+"'")
	if err != nil {
		return fmt.Errorf("read inbox_watermarks: %w", err)
	}
	for _, old := range others {
		if offsets, _ := g.kafka.FetchOffsets(ctx, old); renamedTo(offsets) == name { // It may be another team's, and forbidden.
			return diagnosis.Conflict.New("group "+name, "has its rows under its old name, as after a restore").
				Say("run: ").Run("postrider inbox rename --group " + shellquote.Word(old) + " --to " + shellquote.Word(name))
		}
	}
	return nil
}

// HandOver gives another group these offsets, unless it has some, and then marks them as renamed. It leaves out the topics of
// this group's copies.
func (g *Group) HandOver(ctx context.Context, to *Group, copies []string) error {
	var old, next kadm.Offsets
	for _, o := range g.offsets.Sorted() {
		if _, exists := g.topics[o.Topic]; !exists || o.Err != nil || o.At < 0 || g.isOwnTopic(o.Topic) || slices.Contains(copies, o.Topic) {
			continue
		}
		found, isOurs := offsetmeta.Decode(o.Metadata)
		report := offsetmeta.Report{Position: found.Position, Assigned: found.Assigned, TopicID: found.TopicID, DeadLetterTopic: found.DeadLetterTopic}
		renamed, marked := report, o.Offset
		renamed.RenamedTo = to.table.Group
		marked.Metadata = renamed.Encode()
		old.Add(marked)
		if report.DeadLetterTopic == g.table.Group+".dead" {
			report.DeadLetterTopic = to.table.Group + ".dead"
		}
		if report.Position != nil {
			o.Metadata = report.Encode()
		} else if isOurs {
			o.Metadata = offsetmeta.Plain(report.DeadLetterTopic)
		}
		if !to.HasOffsets() {
			next.Add(o.Offset)
		}
	}
	if err := to.commitOffsets(ctx, next); err != nil {
		return err
	}
	return g.commitOffsets(ctx, old)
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
		return diagnosis.Permission.New("group "+g.table.Group, "this user may not delete it").Wrap(err).Say("grant Delete on it")
	}
	return fmt.Errorf("delete group %s: %w", g.table.Group, err)
}
