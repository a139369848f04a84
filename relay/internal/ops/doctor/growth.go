package doctor

import (
	"cmp"
	"context"
	"fmt"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
)

const (
	manyRows   = 100 // fewer old rows are not worth a finding
	largeTable = 1 << 30
)

func (d *doctor) growth(ctx context.Context) error {
	oldest, err := d.store.List(ctx, relay.Filter{Limit: sampleRows})
	if err != nil {
		return err
	}
	size, err := d.store.TableBytes(ctx)
	if err != nil {
		return err
	}
	now, err := d.now(ctx)
	if err != nil {
		return err
	}
	keep := d.Config.Retention.Sent
	limit, policy, fix := keep+day, keep.String(), "run a pass and check its errors: postrider prune"
	switch {
	case keep == 0:
		limit, policy, fix = 30*day, "not set", "set retention.sent: 7d\nrestart the relays, or run: postrider prune"
		if size > largeTable && d.dialect != outbox.SQLite { // SQLite measures the whole file
			limit = 0
		}
	case d.Config.Retention.Mode == "partition": // a partition stays until its newest row expires
		limit += 31 * day
	}
	old := 0
	for _, e := range oldest {
		switch sent := cmp.Or(e.SentAt, e.UpdatedAt, e.CreatedAt); {
		case e.State != relay.StateSent:
			d.seen = append(d.seen, e)
		case sent.IsZero() && limit > 0:
			d.Skip("sent rows have no timestamp", "outbox.growing")
		case now.Sub(sent) > limit:
			old++
		}
	}
	if old >= manyRows {
		age := ""
		if limit > 0 {
			age = fmt.Sprintf(" more than %dd ago", limit/day)
		}
		d.Add("outbox.growing", fmt.Sprintf("%d of the oldest %d rows were sent%s; the size is %d MiB and retention.sent is %s", old, len(oldest), age, size>>20, policy), fix)
	}
	return nil
}
