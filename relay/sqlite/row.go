package sqlite

import (
	"database/sql"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
)

// eventColumns is the select list that eventRow scans.
func (l *layout) eventColumns(withPayload bool) string {
	body, created := "NULL", "NULL"
	if withPayload {
		body = payload(l.cols.Payload)
	}
	if l.cols.CreatedAt != "" {
		created = columnMillis(col(l.cols.CreatedAt))
	}
	return strings.Join([]string{
		"rowid", l.eventID, text(l.cols.AggregateType), text(l.cols.AggregateID), text(l.cols.EventType), text(l.cols.Topic),
		l.key, body, text(l.cols.Headers), l.is.Name, l.retries(), created, now, l.tag(""),
	}, ", ")
}

// retries counts attempts, 0 where the table does not.
func (l *layout) retries() string {
	if l.cols.RetryCount == "" {
		return "0"
	}
	return "coalesce(CAST(" + col(l.cols.RetryCount) + " AS INTEGER), 0)" // a column can hold any type
}

// eventRow is one row as it comes, reused from row to row.
type eventRow struct {
	row                                 int64
	id, tag, aggregateType, aggregateID sql.NullString
	eventType, topic, key, status       sql.NullString
	payload                             []byte
	headers                             []byte
	retries                             int
	created                             sql.NullInt64
	now                                 int64
}

func (r *eventRow) dest() []any {
	return []any{
		&r.row, &r.id, &r.aggregateType, &r.aggregateID, &r.eventType, &r.topic,
		&r.key, &r.payload, &r.headers, &r.status, &r.retries, &r.created, &r.now, &r.tag,
	}
}

func (r *eventRow) event() relay.Event {
	e := relay.Event{
		Row: rowID(r.row), State: relay.State(r.status.String), ID: r.id.String, Tag: r.tag.String,
		AggregateType: r.aggregateType.String, AggregateID: r.aggregateID.String, Type: r.eventType.String,
		Topic: r.topic.String, Payload: r.payload, RetryCount: r.retries,
	}
	if r.key.Valid {
		key := r.key.String
		e.Key = &key
	}
	if r.created.Valid {
		e.CreatedAt = time.UnixMilli(r.created.Int64).UTC()
		e.Age = max(0, time.Duration(r.now-r.created.Int64)*time.Millisecond)
	}
	e.Headers, e.Malformed = relay.DecodeHeaders(r.headers)
	return e
}
