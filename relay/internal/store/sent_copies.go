package store

import (
	"cmp"
	"context"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// sentCopies finds the sent rows of the parked table, for the length of one operation. In log-only mode, nothing else
// knows the topic that an operator chose for an event.
type sentCopies struct {
	parked *sqlstore.Admin
	all    bool // also find copies that name no topic, for their sent time
	// deadline, if set, is when lookups in a large table give up and find nothing.
	deadline time.Time

	// On PostgreSQL the table has no index on the event id, and a snapshot fills it. So only the first lookup
	// scans it, and the second builds an index.
	lookups int
	index   []indexedCopy // sorted by hash
}

type indexedCopy struct {
	hash uint64 // of the event id
	row  int64
}

var copySeed = maphash.MakeSeed()

// namesTopic is the condition that a parked row was sent to a topic of its own, rather than by the routes.
const namesTopic = "status = 'SENT' AND octet_length(topic) > 0"

// largeParked is the number of rows from which a listing may stop waiting for the parked table.
const largeParked = 10_000

// listedCopies serves a page of a listing, which must not wait for the scan of a large parked table. Such a page shows
// the topic that a sent event was written with.
func (l *logOnly) listedCopies() *sentCopies {
	return &sentCopies{parked: l.SQL(), deadline: time.Now().Add(2 * time.Second)}
}

// find returns the sent copies of events. The latest of an event is the one that was sent last.
func (c *sentCopies) find(ctx context.Context, events []*event.Event) (found twins, err error) {
	if c == nil || len(events) == 0 {
		return nil, nil
	}
	if !c.deadline.IsZero() && c.lookups == 0 {
		count, err := c.parked.Query(ctx, fmt.Sprintf("SELECT count(*) FROM (SELECT id FROM %s ORDER BY id LIMIT %d) counted", c.parked.Table, largeParked))
		if err != nil {
			return nil, fmt.Errorf("read the sent events of %s: %w", c.parked.Name, err)
		}
		if count[0].Int(0) < largeParked {
			c.deadline = time.Time{}
		}
	}
	if !c.deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, c.deadline)
		defer func() {
			if ctx.Err() != nil {
				found, err = nil, nil
			}
			cancel()
		}()
	}
	if c.lookups++; c.lookups == 1 {
		found, err = findTwins(ctx, c.parked, events, event.StateSent)
	} else {
		found, err = c.findIndexed(ctx, events)
	}
	for _, rows := range found {
		slices.SortStableFunc(rows, func(a, b *event.EventRow) int { return a.SentAt.Compare(b.SentAt) })
	}
	return found, err
}

func (c *sentCopies) findIndexed(ctx context.Context, events []*event.Event) (twins, error) {
	if c.lookups == 2 {
		if err := c.buildIndex(ctx); err != nil {
			return nil, fmt.Errorf("read the sent events of %s: %w", c.parked.Name, err)
		}
	}
	var ids []string
	for _, e := range events {
		hash := maphash.String(copySeed, e.ID)
		i, _ := slices.BinarySearchFunc(c.index, hash, func(x indexedCopy, h uint64) int { return cmp.Compare(x.hash, h) })
		for ; i < len(c.index) && c.index[i].hash == hash; i++ {
			ids = append(ids, strconv.FormatInt(c.index[i].row, 10))
		}
	}
	rows, err := c.parked.Rows(ctx, ids)
	found := twins{}
	for i := range rows {
		found.add(&rows[i])
	}
	return found, err
}

func (c *sentCopies) buildIndex(ctx context.Context) error {
	const page = 20_000
	p, condition := c.parked, namesTopic
	if c.all {
		condition = p.Sent()
	}
	for after, more := int64(-math.MaxInt64), true; more; {
		rows, err := p.Query(ctx, fmt.Sprintf("SELECT id, event_id FROM %s WHERE %s AND id > %d ORDER BY id LIMIT %d",
			p.Table, condition, after, page))
		if err != nil {
			return err
		}
		for _, r := range rows {
			after = r.Int(0)
			c.index = append(c.index, indexedCopy{maphash.String(copySeed, r[1].String), after})
		}
		more = len(rows) == page
	}
	slices.SortFunc(c.index, func(a, b indexedCopy) int { return cmp.Compare(a.hash, b.hash) })
	return nil
}

// topics returns, for those of the outbox rows that were redirected, the topic that they were last sent to.
func (c *sentCopies) topics(ctx context.Context, table *sqlstore.Admin, ids []string) (map[event.RowID]string, error) {
	topics := map[event.RowID]string{}
	for part := range slices.Chunk(ids, lookupRows) {
		rows, err := table.Rows(ctx, part)
		if err != nil {
			return nil, err
		}
		found, err := c.find(ctx, eventsOf(rows))
		if err != nil {
			return nil, err
		}
		for i := range rows {
			if twin := found.of(&rows[i].Event); twin != nil && redirected(&rows[i], twin) {
				topics[rows[i].Row] = twin.Topic
			}
		}
	}
	return topics, nil
}

// redirected reports whether a parked copy has another topic than the columns of its outbox row give.
func redirected(row, parked *event.EventRow) bool {
	return parked.Topic != "" && (parked.Topic != row.Topic || redirect.Topic(row.LastError) != "")
}

// redirectedAmong returns those of the parked rows that redirect an outbox row, each with that row's id.
func redirectedAmong(ctx context.Context, parked, table *sqlstore.Admin, ids []string) (map[string]string, error) {
	copies, err := parked.Rows(ctx, ids)
	if err != nil {
		return nil, err
	}
	found, err := findTwins(ctx, table, eventsOf(copies))
	rows := map[string]string{}
	for i := range copies {
		if row := found.of(&copies[i].Event); row != nil && redirected(row, &copies[i]) {
			rows[string(copies[i].Row)] = string(row.Row)
		}
	}
	return rows, err
}

// sentRedirects is sentCopies.topics for the whole outbox table.
func sentRedirects(ctx context.Context, parked, table *sqlstore.Admin) (map[event.RowID]string, error) {
	var rows []string
	err := parked.EachID(ctx, namesTopic, func(ids []string) error {
		found, err := redirectedAmong(ctx, parked, table, ids)
		for _, row := range found {
			rows = append(rows, row)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return (&sentCopies{parked: parked}).topics(ctx, table, rows)
}
