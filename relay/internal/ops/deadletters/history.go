package deadletters

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// settleLimit is longer than a transaction's default timeout.
const settleLimit = 90 * time.Second

// History visits every letter that was written before the call, in any state, and reports whether Kafka has deleted earlier
// ones. The record's memory must not be kept.
func (t *Topic) History(ctx context.Context, visit func(*Letter, *kgo.Record) error) (trimmed bool, err error) {
	r, err := newReader(ctx, t.c, t.name)
	if err != nil {
		return false, t.explain(err)
	}
	settling, cancel := context.WithTimeout(ctx, settleLimit)
	defer cancel()
	parts, err := r.Settled(settling)
	if err == nil {
		err = t.scan(ctx, r, parts, visit)
	}
	if err != nil {
		return false, t.explain(err)
	}
	for _, e := range parts {
		trimmed = trimmed || e.From > 0
	}
	return trimmed, nil
}
