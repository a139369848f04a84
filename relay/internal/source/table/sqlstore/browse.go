package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	maxBrowseBatch = 20_000 // rows examined by one statement
	browseLoad     = 100    // candidates loaded at a time
)

// Window bounds the work of one Browse call.
type Window struct {
	Cursor string    // Listing.Next of the previous call
	Rows   int       // how many rows to examine at most
	Until  time.Time // if set, return what has been found by about this time
}

// Listing is a result of Browse. It can be short, or empty, and still have a successor.
type Listing struct {
	Rows    []event.EventRow // without payloads and headers
	Next    string           // "" at the end of the table
	Scanned int
}

// Browse returns up to f.Limit events, newest first. Conditions that have no index are computed in the select list,
// so that LIMIT bounds the rows read, not only the rows found. Unlike in a repair, f.Topic also selects by SentTo.
func (a *Admin) Browse(ctx context.Context, f event.Filter, w Window) (Listing, error) {
	reversed := *a
	reversed.descending = true
	page, err := reversed.browse(ctx, f, w)
	return page, during("list events", err)
}

func (a *Admin) browse(ctx context.Context, f event.Filter, w Window) (page Listing, err error) {
	q, err := a.planBrowse(ctx, f)
	if err != nil {
		return page, err
	}
	after, err := a.decodeCursor(w.Cursor, len(q.columns))
	if err != nil {
		return page, err
	}
	for size := f.Limit + 1; ; size = min(32*size, maxBrowseBatch) {
		size = min(size, w.Rows-page.Scanned)
		batch, err := a.examine(ctx, q, after, size)
		if err != nil {
			return page, err
		}
		var found map[string]event.EventRow
		loaded := 0
		for i, row := range batch {
			if i == loaded {
				if page.Scanned > 0 && !w.Until.IsZero() && time.Now().After(w.Until) {
					page.Next = encodeCursor(after)
					return page, nil
				}
				var ids []string
				for ; loaded < len(batch) && len(ids) < browseLoad; loaded++ {
					if batch[loaded].candidate {
						ids = append(ids, batch[loaded].id)
					}
				}
				if found, err = a.summaries(ctx, f, ids); err != nil {
					return page, err
				}
			}
			if event, ok := found[row.id]; ok {
				if len(page.Rows) == f.Limit {
					page.Next = encodeCursor(after)
					return page, nil
				}
				page.Rows = append(page.Rows, event)
			}
			after = row.position
			page.Scanned++
		}
		if len(batch) < size {
			return page, nil
		}
		if page.Scanned == w.Rows {
			page.Next = encodeCursor(after)
			return page, nil
		}
	}
}

// browsePlan splits a filter into the condition that an index serves and the one that each row is tested for.
type browsePlan struct {
	from, indexed, test, order string
	args                       []any
	columns                    []SortColumn
}

func (a *Admin) planBrowse(ctx context.Context, f event.Filter) (q browsePlan, err error) {
	only := func(s event.State) bool { return slices.Equal(f.States, []event.State{s}) }
	rare := len(f.States) > 0 && !slices.ContainsFunc(f.States, func(s event.State) bool {
		return s == event.StateNew || s == event.StateSent || s == event.StateUnknown || s == event.StateScheduled && !a.isPlain()
	})
	// Candidates lists these by id.
	listed := rare && !a.isPlain() || only(event.StateUnknown) && (a.StatusChecked || a.StatusSource != "")
	fields := f
	if !listed {
		fields.States = nil
	}
	q = browsePlan{from: a.Table, indexed: "TRUE", order: a.NewestFirst(), columns: a.layout().Shape().Order}
	if a.Columns.KafkaTopic != "" {
		fields.Topic = ""
	}
	if q.test, q.args, err = a.layout().Candidates(ctx, fields); err != nil {
		return q, err
	}
	if fields.Topic != f.Topic {
		q.test += " AND " + a.mayHaveTopic(ctx, f.Topic)
	}
	switch q.test += " AND " + a.inStates(f); {
	case len(f.EventIDs) > 0, listed:
		q.indexed, q.test = q.test, "TRUE"
	case rare, only(event.StateNew):
		from, order, err := a.source(ctx, f.States...)
		if from != a.Table || a.StatusSource != "" {
			q.from, q.order, q.indexed = from, cmp.Or(order, a.Row)+" DESC", a.is(f.States...)
		}
		return q, err
	}
	return q, nil
}

// SentTo reports whether a row is sent, and its receipt names the topic. A routed event has its topic nowhere else.
func SentTo(row *event.EventRow, topic string) bool {
	return row.State == event.StateSent && row.Receipt != nil && row.Receipt.Topic == topic
}

// mayHaveTopic is the condition for rows that may name a topic, or have been sent to it. It has no parameters.
func (a *Admin) mayHaveTopic(ctx context.Context, topic string) string {
	named, f := "FALSE", event.Filter{Topic: topic}
	if !a.isPlain() {
		if condition, _, err := a.Mapped.Candidates(ctx, f); err == nil { // It fails if rows name no topic.
			named = condition
		}
	} else if a.Columns.Topic != "" {
		if a.Encode != nil {
			f = a.Encode(f)
		}
		named = a.Text(a.Columns.Topic) + " = " + a.DB().Literal(f.Topic)
	}
	return fmt.Sprintf("(%s OR %s = %s)", named, a.Text(a.Columns.KafkaTopic), a.DB().Literal(topic))
}

type examinedRow struct {
	id        string
	candidate bool
	position  []string
}

// examine tests the rows that follow a position.
func (a *Admin) examine(ctx context.Context, q browsePlan, after []string, limit int) ([]examinedRow, error) {
	list := fmt.Sprintf("%s AS postrider_row, CASE WHEN %s THEN 1 END AS postrider_match", a.Row, q.test)
	for i, c := range q.columns {
		list += fmt.Sprintf(", %s AS postrider_%d", c.Literal, i)
	}
	if after != nil {
		q.indexed += " AND " + a.beyond(q.columns, after)
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", list, q.from, q.indexed, q.order, limit), q.args...)
	batch := make([]examinedRow, len(rows))
	for i, r := range rows {
		batch[i] = examinedRow{id: r[0].String, candidate: r[1].Valid}
		for _, value := range r[2:] {
			batch[i].position = append(batch[i].position, value.String)
		}
	}
	return batch, err
}

// summaries returns, by row id, the candidates that still exist and match the filter.
func (a *Admin) summaries(ctx context.Context, f event.Filter, ids []string) (map[string]event.EventRow, error) {
	topic := f.Topic
	if a.Columns.KafkaTopic == "" && a.isPlain() { // The SQL has decided.
		topic = ""
	}
	f.Topic = ""
	found, matches := map[string]event.EventRow{}, a.matcher(f)
	return found, a.read(ctx, ids, a.inStates(f), false, func(row *event.EventRow) error {
		if row.Headers = nil; (matches == nil || matches(row)) && (topic == "" || row.Topic == topic || SentTo(row, topic)) {
			found[string(row.Row)] = *row
		}
		return nil
	})
}
