package deadletters

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/kafka/copytopic"
)

// WaitingSince returns the earliest time that a copy gives for its event. The first attempt alone would not do, since
// a restart of the consumer resets it. With backdated, the original record's timestamp is not the time of sending.
func WaitingSince(r *kgo.Record, backdated bool) time.Time {
	since := r.Timestamp.UTC()
	for _, h := range r.Headers {
		if h.Key == consumer.HeaderFirst || h.Key == copytopic.HeaderTime && !backdated {
			if at := moment(string(h.Value)); at.Unix() > 0 && at.Before(since) {
				since = at
			}
		}
	}
	return since
}

// WaitingSince returns that of the records at some positions.
func (t *Topic) WaitingSince(ctx context.Context, at []Position, backdated bool) (map[Position]time.Time, error) {
	r, err := newReader(ctx, t.c, t.name)
	if err != nil {
		return nil, t.explain(err)
	}
	since, parts := make(map[Position]time.Time, len(at)), map[int32]extent{}
	for _, p := range at {
		e, seen := parts[p.Partition]
		if !seen {
			e.From = p.Offset
		}
		since[p], parts[p.Partition] = time.Time{}, extent{From: min(e.From, p.Offset), To: max(e.To, p.Offset+1)}
	}
	for partition, e := range parts {
		err := r.Read(ctx, partition, e, func(rec *kgo.Record) error {
			if _, wanted := since[Position{partition, rec.Offset}]; wanted {
				since[Position{partition, rec.Offset}] = WaitingSince(rec, backdated)
			}
			return nil
		})
		if err != nil {
			return nil, t.explain(err)
		}
	}
	return since, nil
}
