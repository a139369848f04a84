package scan

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/keyhold"
)

// row is an event that a part has returned, before it is known to fit the batch.
type row struct {
	part      int
	number    uint64
	event     event.Event
	scheduled bool
	wait      time.Duration // It is positive if the row is dated ahead.
	dropped   bool          // its payload was beyond the batch's size, and was not kept
	stamp     string        // see Lock
}

func byNumber(a, b row) int { return cmp.Compare(a.number, b.number) }

func events(rows []row) (evs []*event.Event) {
	for i := range rows {
		evs = append(evs, &rows[i].event)
	}
	return evs
}

// sizer keeps reads and batches within Fetch.MaxBytes, without starving a large event.
type sizer struct {
	mean    float64 // a moving average of events' sizes
	leftOut leftOut
}

// leftOut is the row that the last batch ended before because of its size.
type leftOut struct {
	row    uint64
	page   int  // of the read that saw it
	missed bool // a later read asked for too few rows to see it again
}

// page returns how many rows are likely to fit.
func (z *sizer) page(f event.Fetch) int {
	page := f.Limit
	if f.MaxBytes > 0 && z.mean > 0 {
		page = min(page, max(4, int(1.25*float64(f.MaxBytes)/z.mean)))
	} else if f.MaxBytes > 0 {
		page = min(page, 100)
	}
	if z.leftOut.missed {
		return max(page, z.leftOut.page)
	}
	return page
}

func (z *sizer) learn(bytes int64, rows int) {
	if rows > 0 {
		mean := float64(bytes) / float64(rows)
		z.mean = (cmp.Or(z.mean, mean) + mean) / 2
	}
}

// collect adds a statement's rows to the read. It keeps at most one batch's bytes of each part, since a later row of
// that part cannot be among the first rows of all parts together. In the last part it stops there,
// which relies on UNION ALL returning its members in order.
func (s *Scanner) collect(ctx context.Context, db DB, r *read, query string, parts []part) error {
	rows, err := db.QueryContext(ctx, query)
	if err != nil {
		return err
	}
	defer rows.Close()
	reader, before := newRowReader(r.Table), len(r.rows)
	var partBytes, allBytes int64
	count, part := 0, -1
	for rows.Next() {
		next, err := reader.read(rows)
		if err != nil {
			return err
		}
		if next.part != part {
			part, count, partBytes = next.part, 0, 0
		}
		e := &next.event
		if retry, ok := r.remembered[e.Row]; ok {
			e.State, e.RetryCount = event.StateFailed, max(e.RetryCount, retry.Attempts)
		}
		size := e.Size()
		count, partBytes, allBytes = count+1, partBytes+size, allBytes+size
		if r.exceeds(partBytes) && count > 1 && next.number != s.sizer.leftOut.row {
			e.Payload, next.dropped = nil, true
		}
		stop := next.dropped && part == len(parts)-1 && next.number > s.sizer.leftOut.row
		if count == r.pageOf(parts[part]) || stop {
			r.endPart(parts[part], next.number)
		}
		if r.rows = append(r.rows, next); stop {
			break
		}
	}
	s.sizer.learn(allBytes, len(r.rows)-before)
	return rows.Err()
}

// endPart records that a part may have more rows after this one.
func (r *read) endPart(p part, last uint64) {
	if p.byTime {
		r.moreScheduled = true
	} else {
		r.horizon = min(r.horizon, last)
	}
}

func (r *read) exceeds(bytes int64) bool { return r.fetch.MaxBytes > 0 && bytes > r.fetch.MaxBytes }

// batch returns the rows to send, and reports whether there are more.
func (s *Scanner) batch(r *read) (batch []row, more bool) {
	batch, more = s.sizer.batch(r)
	filter := keyhold.Filter{Holds: &r.Layout.Lookahead.Holds}
	batch = slices.DeleteFunc(batch, func(next row) bool { return !filter.Passes(&next.event, next.wait) })
	return batch, more || filter.Held
}

// batch returns the first rows that are within the limits, and at least one.
func (z *sizer) batch(r *read) (batch []row, more bool) {
	unread := r.order()
	var bytes int64
	n, tooLarge := 0, false
	for ; n < len(r.rows); n++ {
		next := &r.rows[n]
		bytes += next.event.Size()
		if tooLarge = n > 0 && (next.dropped || r.exceeds(bytes)); tooLarge || n == r.fetch.Limit {
			break
		}
	}
	batch, more = r.rows[:n], n < len(r.rows) || unread
	switch {
	case tooLarge:
		// Smaller rows that are due again and again must not keep a large one out. The second time, it goes alone.
		if r.rows[n].number == z.leftOut.row && mayGoFirst(&r.rows[n], batch) {
			batch = r.rows[n : n+1]
		}
		z.leftOut = leftOut{row: r.rows[n].number, page: r.page}
	case unread:
		z.leftOut.missed = z.leftOut.row != 0
	default:
		z.leftOut = leftOut{}
	}
	return batch, more
}

func mayGoFirst(large *row, earlier []row) bool {
	key := large.event.Key
	return !large.dropped && !slices.ContainsFunc(earlier, func(r row) bool { return key != nil && r.event.Key != nil && *r.event.Key == *key })
}
