package backfill

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	lookEvery = 100 * time.Millisecond
	// stallAfter is well above the second between a consumer's commits.
	stallAfter = 5 * time.Second
)

// ends has an offset for each partition of the replay topic.
type ends map[int32]int64

func (f *filler) committed(ctx context.Context) (ends, error) {
	offsets, err := kadm.NewClient(f.job.Client).FetchOffsets(ctx, f.job.Inbox.Name)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, fmt.Errorf("read the offsets of group %s: %w", f.job.Inbox.Name, err)
	}
	found := ends{}
	for partition, o := range offsets[f.feed.Topic] {
		found[partition] = max(o.At, 0)
	}
	return found, nil
}

// await has no limit, because a new group's consumer may not have started yet.
func (f *filler) await(ctx context.Context, wanted ends) error {
	var last ends
	for moved := time.Now(); len(wanted) > 0; {
		now, err := f.committed(ctx)
		if err != nil {
			return err
		}
		partitions := slices.Sorted(maps.Keys(wanted))
		i := slices.IndexFunc(partitions, func(p int32) bool { return now[p] < wanted[p] })
		if i < 0 {
			break
		} else if !maps.Equal(now, last) {
			last, moved = now, time.Now()
		} else if time.Since(moved) > stallAfter {
			f.job.Progress(Progress{Done: f.done, Total: f.Events(), Stalled: fmt.Sprintf("%s:%d:%d", f.feed.Topic, partitions[i], now[partitions[i]])})
		}
		if !task.Sleep(ctx, lookEvery) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// awaitEarlierRun lets the group read what an interrupted run has sent. A second copy of an event that fails would become
// a second dead letter.
func (f *filler) awaitEarlierRun(ctx context.Context) error {
	read, err := f.committed(ctx)
	if err != nil {
		return err
	}
	reader, err := topicread.New(ctx, f.job.Client, f.feed.Topic)
	if err != nil {
		return err
	}
	extents, err := reader.Settled(ctx)
	if err != nil {
		return err
	}
	sent := ends{}
	for partition, e := range extents {
		err := reader.Read(ctx, partition, topicread.Extent{From: max(e.From, read[partition]), To: e.To}, func(r *kgo.Record) error {
			if slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == copytopic.HeaderBackfill }) {
				sent[partition] = r.Offset + 1
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return f.await(ctx, sent)
}
