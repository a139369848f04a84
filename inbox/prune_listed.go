package inbox

import (
	"context"
	"fmt"
	"time"
)

// maxListed bounds the ids that pruning holds in memory, which then take about 4 MB.
const maxListed = 100_000

// deleteListed searches once for many batches, and returns how many rows it found. On PostgreSQL, new rows take the space of
// pruned ones. Each range of the BRIN index then covers all times, so every search reads the whole table.
func (p *pruner) deleteListed(ctx context.Context, from, until time.Time, most int64) (int64, error) {
	batches, found, err := p.list(ctx, from, until, most)
	if err != nil {
		return 0, fmt.Errorf("find old inbox rows: %w", err)
	}
	before := p.done.Notes
	for _, ids := range batches {
		if _, err := p.delete(ctx, p.sql.removeListed, p.group, ids, p.horizon.stamp(until)); err != nil {
			return 0, err
		}
	}
	if p.done.Notes == before { // If a policy or trigger keeps these rows, another search would find them again.
		return 0, nil
	}
	return found, nil
}

// list returns the ids of each batch as an array in PostgreSQL's text form, which every driver can pass back.
func (p *pruner) list(ctx context.Context, from, until time.Time, most int64) (batches []string, found int64, err error) {
	rows, err := p.db.QueryContext(ctx, p.sql.list, p.group, p.horizon.stamp(from), p.horizon.stamp(until), most, p.options.Batch)
	if err != nil {
		return nil, 0, err
	}
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var count int64
		var ids string
		if err := rows.Scan(&count, &ids); err != nil {
			return nil, 0, err
		}
		batches, found = append(batches, ids), found+count
	}
	return batches, found, rows.Err()
}
