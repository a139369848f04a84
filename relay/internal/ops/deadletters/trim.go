package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Why a trim stops at a record.
const (
	StopOpen       = "open"
	StopRecent     = "recent"      // It was closed too recently.
	StopOtherGroup = "other-group" // The relay's own records count as such.
	StopForeign    = "foreign"     // It is neither a dead letter nor an audit record.
	StopUnread     = "unread"      // It is a replay that the group has yet to read.
)

// Cut is the start of a partition, which a trim deletes. Its JSON form is public.
type Cut struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Before    int64  `json:"before_offset"`
	Records   int    `json:"records"`   // dead letters or replays, without audit records
	Discarded int    `json:"discarded"` // the discarded dead letters among them
	Kept      int    `json:"kept"`      // dead letters that are closed and old enough, but come after the stop
	Stop      string `json:"stop,omitempty"`
	StopEvent string `json:"stop_event_id,omitempty"`

	start   int64
	topicID kadm.TopicID
}

// Deletes reports whether the cut has anything to delete.
func (c Cut) Deletes() bool { return c.Before > c.start }

// PlanTrim finds each partition's first letters that were closed before a time, and what the group has read of its replay
// topic. Without a group, it takes everyone's letters and no replays.
//
// Kafka deletes only a partition's start, and an audit record follows its letter, so no letter is reopened. The age counts
// from the closing, because a restore needs the letters that were closed since its backup.
func (t *Topic) PlanTrim(ctx context.Context, group string, closedBefore time.Time) ([]Cut, error) {
	r, parts, err := t.committed(ctx)
	if err != nil {
		return nil, t.explain(err)
	}
	cuts := []Cut{}
	for _, partition := range slices.Sorted(maps.Keys(parts)) {
		cut, err := r.cutLetters(ctx, partition, parts[partition], group, closedBefore)
		if err != nil {
			return nil, t.explain(err)
		}
		cuts = append(cuts, cut)
	}
	if group != "" {
		replays, err := t.cutReplays(ctx, group)
		if err != nil {
			return nil, explainReplays(group, err)
		}
		cuts = append(cuts, replays...)
	}
	return slices.DeleteFunc(cuts, func(c Cut) bool { return !c.Deletes() && c.Stop == "" }), nil
}

func (r *reader) cutLetters(ctx context.Context, partition int32, e extent, group string, closedBefore time.Time) (Cut, error) {
	type closing struct{ discarded, recent bool }
	closed := map[int64]closing{}
	cut := Cut{Topic: r.Topic, Partition: partition, Before: e.To, start: e.From, topicID: r.ID()}
	err := r.Read(ctx, partition, e, func(rec *kgo.Record) error {
		if a, ok := readAudit(rec); ok {
			closed[a.of.Offset] = closing{a.state == Discarded, closedAt(a, rec).After(closedBefore)}
		}
		return nil
	})
	if err != nil {
		return cut, err
	}
	err = r.Read(ctx, partition, e, func(rec *kgo.Record) error {
		if _, ok := readAudit(rec); ok {
			return nil
		}
		l, stop := read(rec), ""
		how, isClosed := closed[rec.Offset]
		switch {
		case !dead(rec):
			stop = StopForeign
		case !isClosed:
			stop = StopOpen
		case group != "" && l.Group != group:
			stop = StopOtherGroup
		case how.recent:
			stop = StopRecent
		case cut.Stop != "":
			cut.Kept++
		default:
			if cut.Records++; how.discarded {
				cut.Discarded++
			}
		}
		if cut.Stop == "" && stop != "" {
			cut.Before, cut.Stop, cut.StopEvent = rec.Offset, stop, l.EventID
		}
		return nil
	})
	return cut, err
}

func (t *Topic) cutReplays(ctx context.Context, group string) (cuts []Cut, err error) {
	r, parts, readTo, err := t.replays(ctx, group)
	if err != nil {
		return nil, err
	}
	for _, partition := range slices.Sorted(maps.Keys(parts)) {
		e := parts[partition]
		cut := Cut{Topic: r.Topic, Partition: partition, Before: readTo[partition], start: e.From, topicID: r.ID()}
		err := r.Read(ctx, partition, e, func(rec *kgo.Record) error {
			if rec.Offset >= cut.Before {
				cut.Stop, cut.StopEvent = StopUnread, read(rec).EventID
				return errEnough
			}
			cut.Records++
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			return nil, err
		}
		cuts = append(cuts, cut)
	}
	return cuts, nil
}

// Trim deletes what PlanTrim has found, and returns the number of records. Nothing can have reopened those meanwhile.
func (t *Topic) Trim(ctx context.Context, cuts []Cut) (deleted int, err error) {
	admin := kadm.NewClient(t.c)
	for _, cut := range cuts {
		if !cut.Deletes() {
			continue
		}
		if r, err := newReader(ctx, t.c, cut.Topic); err != nil {
			return deleted, err
		} else if r.ID() != cut.topicID {
			return deleted, diagnosis.Conflict.New("topic "+cut.Topic, "was recreated meanwhile").Say("run the command again")
		}
		var offsets kadm.Offsets
		offsets.AddOffset(cut.Topic, cut.Partition, cut.Before, -1)
		answers, err := admin.DeleteRecords(ctx, offsets)
		switch err = cmp.Or(err, answers.Error()); {
		case errors.Is(err, kerr.TopicAuthorizationFailed):
			return deleted, diagnosis.Permission.New("topic "+cut.Topic,
				"this user is not authorized to delete its records").Wrap(err).Say("grant Delete on it")
		case errors.Is(err, kerr.PolicyViolation):
			return deleted, diagnosis.Conflict.New("topic "+cut.Topic,
				"does not allow deleting records, as when it is compacted").Wrap(err).Say(fixCompacted)
		case err != nil:
			return deleted, fmt.Errorf("delete records of topic %s: %w", cut.Topic, err)
		}
		deleted += cut.Records
	}
	return deleted, nil
}
