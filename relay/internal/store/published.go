package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// pageRows is large because each page waits for the log once.
const pageRows = 200_000

// Finder returns the ids of those events that have a committed record in Kafka.
type Finder func(ctx context.Context, events func(visit func(*event.EventRow) error) error) (map[string]bool, error)

// publishedRows establishes which rows of a log-only outbox were published, before they are marked or deleted.
type publishedRows struct {
	rows   *table.Unmarked
	parked *sqlstore.Admin
	// notPassed is logSource.notPassed.
	notPassed func(context.Context) (map[string]bool, error)
	// find is set if outbox.where is: an UPDATE can bring in a row that the log reader has skipped.
	find       Finder
	unrecorded map[string]bool // the events that find has missed
	// withReplays includes rows whose replay has not been sent, which must be marked but never deleted.
	withReplays bool
}

// each visits, a page at a time, the ids of the published rows that meet a condition on the table.
func (p *publishedRows) each(ctx context.Context, table *sqlstore.Admin, condition string, visit func(ids []string) error) error {
	var page []*event.Event
	flush := func() error {
		if len(page) == 0 {
			return nil
		}
		ids, err := p.among(ctx, page)
		if page = nil; err != nil {
			return err
		}
		return visit(ids)
	}
	err := table.EachID(ctx, condition, func(ids []string) error {
		events, err := p.rows.Identify(ctx, ids)
		if page = append(page, events...); err != nil || len(page) < pageRows {
			return err
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}

func (p *publishedRows) among(ctx context.Context, events []*event.Event) ([]string, error) {
	unpublished, err := p.notPassed(ctx) // first, because passing a row may park it
	if unpublished == nil {
		return nil, err
	}
	found, err := parkedTwins(ctx, p.parked, events)
	if err != nil {
		return nil, err
	}
	var ids []string
	var presumed []*event.Event
	kept := map[string]bool{} // the id need not be unique
	for _, e := range events {
		switch twin := found.of(e); {
		case twin != nil && twin.State != event.StateSent && (!p.withReplays || !event.Replayed(&twin.Event)), twin == nil && heldBack(e.State), unpublished[e.ID]:
			kept[string(e.Row)] = true
		case twin == nil && e.State != event.StateSent && p.find != nil:
			presumed = append(presumed, e)
		default:
			ids = append(ids, string(e.Row))
		}
	}
	recorded, err := p.recorded(ctx, presumed)
	return slices.DeleteFunc(append(ids, recorded...), func(id string) bool { return kept[id] }), err
}

// recorded returns the row ids of those events that are in Kafka.
func (p *publishedRows) recorded(ctx context.Context, events []*event.Event) (ids []string, err error) {
	var unknown []string
	var missed []*event.Event
	for _, e := range events {
		if p.unrecorded[e.ID] {
			missed = append(missed, e)
		} else {
			unknown = append(unknown, string(e.Row))
		}
	}
	replayed, err := findTwins(ctx, p.parked, missed, event.StateSent) // spares each pass a search of the whole topic
	var found map[string]bool
	if err == nil && len(unknown) > 0 {
		found, err = p.findRows(ctx, unknown)
	}
	if err != nil {
		return nil, err
	}
	for _, e := range events {
		if found[e.ID] || replayed.of(e) != nil {
			ids = append(ids, string(e.Row))
			delete(p.unrecorded, e.ID)
		} else {
			p.unrecorded[e.ID] = true
		}
	}
	return ids, nil
}

// findRows looks for each row's event in the topic that it was sent to.
func (p *publishedRows) findRows(ctx context.Context, ids []string) (map[string]bool, error) {
	topics, err := (&sentCopies{parked: p.parked}).topics(ctx, p.rows.SQL(), ids)
	if err != nil {
		return nil, err
	}
	return p.find(ctx, func(visit func(*event.EventRow) error) error {
		return p.rows.SQL().ReadRows(ctx, ids, func(row *event.EventRow) error {
			row.Topic = cmp.Or(topics[row.Row], row.Topic)
			return visit(row)
		})
	})
}
