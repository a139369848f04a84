package scan

import (
	"cmp"
	"database/sql"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// rowReader scans the number of a part and Table.Columns, which are its fields in this order.
type rowReader struct {
	part                                int
	row                                 string
	eventID, aggregateType, aggregateID sql.NullString
	eventType, topic, key               sql.NullString
	payload, headers                    []byte
	state                               sql.NullString
	attempts                            int
	created, due, now                   sql.NullString // for Table.ParseTime
	stamp                               sql.NullString // see Lock
	server                              int64          // see Table.CheckServer
	tag                                 sql.NullString
	timing                              int

	table *Table
	dest  []any
}

func newRowReader(t *Table) *rowReader {
	c := &rowReader{table: t}
	c.dest = []any{&c.part, &c.row, &c.eventID, &c.aggregateType, &c.aggregateID, &c.eventType, &c.topic, &c.key,
		&c.payload, &c.headers, &c.state, &c.attempts, &c.created, &c.due, &c.now, &c.stamp, &c.server, &c.tag, &c.timing}
	return c
}

func (c *rowReader) read(rows *sql.Rows) (r row, err error) {
	if err := rows.Scan(c.dest...); err != nil {
		return r, err
	}
	if c.part == probePart {
		return r, errProbeHit
	}
	if check := c.table.CheckServer; check != nil {
		if err := check(c.server); err != nil {
			return r, err
		}
	}
	r = row{part: c.part, stamp: c.stamp.String, event: event.Event{
		Row: event.RowID(c.row), State: event.State(c.state.String), ID: c.eventID.String, Tag: c.tag.String,
		AggregateType: c.aggregateType.String, AggregateID: c.aggregateID.String, Type: c.eventType.String,
		Topic: c.topic.String, Payload: c.payload, RetryCount: c.attempts,
	}}
	e := &r.event
	if c.key.Valid {
		e.Key = new(c.key.String)
	}
	e.Headers, e.Malformed = event.DecodeHeaders(c.headers)
	if r.number, err = c.table.IDs.Number(e.Row); err != nil {
		return r, err
	}
	err = c.readTimes(&r)
	return r, err
}

func (c *rowReader) readTimes(r *row) (err error) {
	parse := func(text sql.NullString) (t time.Time) {
		if text.Valid && err == nil {
			t, err = c.table.ParseTime(text.String)
		}
		return t
	}
	e, now, due := &r.event, parse(c.now), parse(c.due)
	if e.CreatedAt = parse(c.created); !e.CreatedAt.IsZero() {
		e.Age = max(0, now.Sub(e.CreatedAt))
	}
	if c.timing&timingRequested != 0 {
		e.Delay = min(max(0, due.Sub(e.CreatedAt)), e.Age)
		c.timing -= timingRequested
	}
	switch r.scheduled = c.timing == timingScheduled; {
	case c.timing == timingAhead && due.After(now):
		r.wait = due.Sub(now)
	case c.timing == timingAhead: // The time is out of the database's range, or in the hour that repeats when clocks go back.
		r.wait = time.Hour
	case r.scheduled, c.timing == timingDelayed && !c.table.Layout.ClaimsRows:
		e.NotBefore = cmp.Or(due, time.Unix(0, 0)) // The zero time would mean that it has none.
	}
	return err
}

// A row's timing is the first of these conditions that it meets, or 0.
const (
	timingAhead = iota + 1
	timingScheduled
	timingDelayed
)

// timingRequested is added to the timing of a row that meets state.Conditions.Requested.
const timingRequested = 4

// Timing returns that column of Table.Columns.
func Timing(is *state.Conditions) string {
	return fmt.Sprintf("CASE WHEN %s THEN %d WHEN %s THEN CASE WHEN %s THEN %d ELSE %d END ELSE 0 END + CASE WHEN %s THEN %d ELSE 0 END",
		is.Ahead, timingAhead, is.Delayed, is.Scheduled, timingScheduled, timingDelayed, is.Requested, timingRequested)
}
