package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
	backend "github.com/postrider/postrider/relay/internal/db"
)

// eventColumns is the select list that eventRow scans, behind the number of its part.
func (l *layout) eventColumns(withPayload bool) string {
	body, created, stamp := "NULL", "NULL", "NULL"
	if withPayload {
		body = col(l.cols.Payload)
	}
	if l.cols.CreatedAt != "" {
		created = instant(l.cols.CreatedAt)
	}
	if l.claim == relay.ClaimRows {
		stamp = "CAST(" + l.now(l.claimColumn()) + " AS CHAR)"
	}
	return strings.Join([]string{
		col(l.cols.ID), l.eventID(), col(l.cols.AggregateType), l.textOf(l.cols.AggregateID), col(l.cols.EventType),
		col(l.cols.Topic), l.key, body, col(l.cols.Headers), l.is.Name, l.attempts(col), created, "UNIX_TIMESTAMP(NOW(6))", stamp, demoted, l.tag(col),
	}, ", ")
}

// instant reads a time column, whatever its zone, in seconds since 1970 with its digits behind the
// point: a naive one is in the session's zone.
func instant(name string) string { return "UNIX_TIMESTAMP(" + col(name) + ")" }

// eventRow is one row as it comes, reused from row to row.
type eventRow struct {
	part                                          int
	row                                           string
	id, tag, aggregateType, aggregateID           sql.NullString
	eventType, topic, key, status, created, stamp sql.NullString
	payload, headers                              []byte
	retries                                       int
	now                                           string
	demoted                                       bool
	dest                                          []any
}

func newEventRow() *eventRow {
	r := &eventRow{}
	r.dest = []any{
		&r.part, &r.row, &r.id, &r.aggregateType, &r.aggregateID, &r.eventType,
		&r.topic, &r.key, &r.payload, &r.headers, &r.status, &r.retries, &r.created, &r.now, &r.stamp, &r.demoted, &r.tag,
	}
	return r
}

func (r *eventRow) found(l *layout) (found, error) {
	if r.demoted {
		return found{}, errDemoted
	}
	n, err := l.rowNumber(relay.RowID(r.row))
	if err != nil {
		return found{}, err
	}
	e, err := r.event()
	return found{part: r.part, number: n, event: e, stamp: r.stamp.String}, err
}

func (r *eventRow) event() (relay.Event, error) {
	e := relay.Event{
		Row: relay.RowID(r.row), State: relay.State(r.status.String), ID: r.id.String, Tag: r.tag.String,
		AggregateType: r.aggregateType.String, AggregateID: r.aggregateID.String, Type: r.eventType.String,
		Topic: r.topic.String, Payload: r.payload, RetryCount: r.retries,
	}
	if r.key.Valid {
		key := r.key.String
		e.Key = &key
	}
	if r.created.Valid {
		created, err := moment(r.created.String)
		if err != nil {
			return e, err
		}
		now, err := moment(r.now)
		if err != nil {
			return e, err
		}
		if !created.IsZero() {
			e.CreatedAt, e.Age = created, max(0, now.Sub(created))
		}
	}
	e.Headers, e.Malformed = relay.DecodeHeaders(r.headers)
	return e, nil
}

// moment reads what UNIX_TIMESTAMP gives, digit by digit; 0 is what it gives for times out of its range.
func moment(text string) (time.Time, error) {
	whole, fraction, _ := strings.Cut(text, ".")
	seconds, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return time.Time{}, fmt.Errorf("parse time %q: %w", text, err)
	}
	var nanos int64
	if fraction != "" {
		if nanos, err = strconv.ParseInt((fraction + "000000000")[:9], 10, 64); err != nil {
			return time.Time{}, fmt.Errorf("parse time %q: %w", text, err)
		}
	}
	if seconds == 0 && nanos == 0 {
		return time.Time{}, nil
	}
	return time.Unix(seconds, nanos).UTC(), nil
}

// numbers runs a query of one id a row.
func (l *layout) numbers(ctx context.Context, q backend.Queryer, query string, args ...any) ([]uint64, error) {
	rows, err := q.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []uint64
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		n, err := l.rowNumber(relay.RowID(id))
		if err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	return out, rows.Err()
}
