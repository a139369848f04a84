package scan

import (
	"cmp"
	"database/sql"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/schedule"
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
	created, due, now                   sql.NullString // for Table.ParseTime; due is NULL unless the row is Table.Scheduled
	stamp                               sql.NullString // see Lock
	server                              int64          // see Table.CheckServer
	tag                                 sql.NullString
	delayed                             sql.NullBool // see state.Conditions.Delayed

	table *Table
	dest  []any
}

func newRowReader(t *Table) *rowReader {
	c := &rowReader{table: t}
	c.dest = []any{&c.part, &c.row, &c.eventID, &c.aggregateType, &c.aggregateID, &c.eventType, &c.topic, &c.key,
		&c.payload, &c.headers, &c.state, &c.attempts, &c.created, &c.due, &c.now, &c.stamp, &c.server, &c.tag, &c.delayed}
	return c
}

func (c *rowReader) read(rows *sql.Rows) (r row, err error) {
	if err := rows.Scan(c.dest...); err != nil {
		return r, err
	}
	if check := c.table.CheckServer; check != nil {
		if err := check(c.server); err != nil {
			return r, err
		}
	}
	r = row{part: c.part, stamp: c.stamp.String, event: relay.Event{
		Row: relay.RowID(c.row), State: relay.State(c.state.String), ID: c.eventID.String, Tag: c.tag.String,
		AggregateType: c.aggregateType.String, AggregateID: c.aggregateID.String, Type: c.eventType.String,
		Topic: c.topic.String, Payload: c.payload, RetryCount: c.attempts,
	}}
	e := &r.event
	if c.key.Valid {
		e.Key = new(c.key.String)
	}
	if c.delayed.Bool {
		e.NotBefore = schedule.InPlace
	}
	e.Headers, e.Malformed = relay.DecodeHeaders(c.headers)
	if r.number, err = c.table.IDs.Number(e.Row); err != nil || !c.created.Valid {
		return r, err
	}
	if c.due.Valid {
		if e.NotBefore, err = c.table.ParseTime(c.due.String); err != nil {
			return r, err
		}
		e.NotBefore = cmp.Or(e.NotBefore, time.Unix(0, 0)) // The zero time would mean that it is not scheduled.
	}
	if e.CreatedAt, err = c.table.ParseTime(c.created.String); err != nil || e.CreatedAt.IsZero() {
		return r, err
	}
	now, err := c.table.ParseTime(c.now.String)
	e.Age = max(0, now.Sub(e.CreatedAt))
	return r, err
}
