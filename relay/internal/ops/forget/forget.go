// Package forget deletes the inbox rows of a topic's records, so that a rewound group handles them again.
package forget

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

const (
	batchRecords = 2000
	// clockSkew is how far consumers let a record's timestamp be ahead of their database's clock.
	clockSkew = 5 * time.Minute
)

// Job selects records, and the inbox that has their rows.
type Job struct {
	Inbox    inboxtable.Group
	Client   *kgo.Client
	Spans    []positions.Span
	Since    time.Time // It is zero for the oldest records.
	Types    []string  // If it is empty, all are forgotten.
	Keep     inboxtable.Skips
	Progress func(records int64)

	// Count sets these.
	Earlier int64           // events that were applied in the period, but whose records precede it
	Seen    map[string]bool // the types of the period's records

	recent int64 // the rows from Since on whose records have been read
}

// candidate is a record whose event may have an inbox row.
type candidate struct {
	inboxtable.Identity
	key    [2]string
	isCopy bool
}

// Count returns, by type, how many rows Run would delete. It fails if the records could not be applied again in order.
func (j *Job) Count(ctx context.Context) (map[string]int64, error) {
	horizon, err := j.Inbox.Horizon(ctx)
	if err != nil {
		return nil, err
	} else if !j.Since.IsZero() && j.Since.Before(horizon) {
		return nil, beforeHorizon(horizon)
	} else if err := j.Inbox.RequireNoCascade(ctx); err != nil {
		return nil, err
	}
	parked, err := j.Inbox.ParkedKeys(ctx)
	if err != nil {
		return nil, err
	}
	counts := map[string]int64{}
	j.Seen = map[string]bool{}
	err = j.walk(ctx, horizon, func(found []candidate) error {
		for _, c := range found {
			if counts[c.Type]++; parked[c.key] {
				return diagnosis.Conflict.New("key "+c.key[1], "has dead letters, behind which its earlier events would be parked").
					Say("replay or discard them first, and let the consumer finish that; see ").Run("postrider inbox blocked --group " + shellquote.Word(j.Inbox.Name))
			}
		}
		return nil
	})
	if err == nil && !j.Since.IsZero() {
		err = j.requireWholePeriod(ctx)
	}
	return counts, err
}

// Run deletes the rows.
func (j *Job) Run(ctx context.Context) (deleted int64, err error) {
	err = j.walk(ctx, time.Time{}, func(found []candidate) error {
		ids := make([]string, len(found))
		for i, c := range found {
			ids[i] = c.ID
		}
		deleted += int64(len(ids))
		return j.Inbox.Forget(ctx, ids)
	})
	return deleted, err
}

func beforeHorizon(horizon time.Time) error {
	return diagnosis.Conflict.New("--to", "reaches before the inbox's horizon, and older events would become dead letters").
		Say("pass a time after " + horizon.Add(clockSkew+time.Second).UTC().Format(time.RFC3339) + "\nor rebuild the group; see docs/operate/recipes.md#rebuilding-a-projection")
}

// walk visits the events whose rows are to go, under the ids that those have.
func (j *Job) walk(ctx context.Context, horizon time.Time, visit func([]candidate) error) error {
	var read int64
	for _, span := range j.Spans {
		reader, err := topicread.New(ctx, j.Client, span.Topic)
		if err != nil {
			return err
		}
		var batch []candidate
		since := j.Since
		flush := func() error {
			found, err := j.withRows(ctx, batch, since)
			if batch = batch[:0]; err != nil {
				return err
			}
			j.Progress(read)
			return visit(found)
		}
		reader.Bytes = 256 << 10
		err = reader.Read(ctx, span.Partition, topicread.Extent{From: span.From, To: span.To}, func(r *kgo.Record) error {
			if read++; since.IsZero() {
				since = r.Timestamp
			}
			c := candidate{inboxtable.Identify(r), [2]string{span.Topic, inbox.KeyText(r.Key)},
				slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == event.ReplayHeader })}
			if j.Seen[c.Type] = true; !horizon.IsZero() && r.Timestamp.Before(horizon.Add(clockSkew)) {
				return beforeHorizon(horizon)
			} else if batch = append(batch, c); len(batch) < batchRecords {
				return nil
			}
			return flush()
		})
		if err == nil {
			err = flush()
		}
		if err != nil {
			return fmt.Errorf("topic %s: %w", span.Topic, err)
		}
	}
	return nil
}

// withRows leaves out a replay from the outbox whose event was applied before the period. That would be applied twice.
func (j *Job) withRows(ctx context.Context, batch []candidate, since time.Time) (found []candidate, err error) {
	var ids []string
	for _, c := range batch {
		ids = append(ids, c.ID, c.BareID)
	}
	applied, err := j.Inbox.AppliedAt(ctx, ids)
	for _, c := range batch {
		if _, exists := applied[c.BareID]; exists {
			c.ID = c.BareID
		}
		at, exists := applied[c.ID]
		if !exists || c.isCopy && at.Before(since) {
			continue
		}
		if delete(applied, c.ID); !at.Before(since) {
			j.recent++
		}
		if !j.Keep.Has(c.Identity) && (len(j.Types) == 0 || slices.Contains(j.Types, c.Type)) {
			found = append(found, c)
		}
	}
	return found, err
}
