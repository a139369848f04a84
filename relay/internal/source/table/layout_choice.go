package table

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/state"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// needsMapping chooses the layout. A table that both can serve must keep working with the privileges and the claim mode
// that the plain one needs.
func (s *Store) needsMapping(ctx context.Context) (bool, error) {
	switch {
	case s.beyondBasic():
		return true, nil
	case s.companionOptional() && s.hasCompanion:
		return s.usesCompanion(ctx)
	case !mapping.Listed(s.options.Table):
		return s.onlyCompanionKnows(ctx)
	}
	seen, err := s.statusReadings(ctx)
	if err != nil || seen.list && !seen.text {
		return true, err
	}
	if s.textOnly(seen) || s.options.Claim == event.ClaimRows {
		return false, nil
	}
	// Serve both readings, unless that might cost a partial index for a value that no row has.
	if seen.text || !slices.ContainsFunc(s.Indexes, func(x db.Index) bool { return x.Partial }) {
		s.m.Pending = append(s.m.Pending, mapping.Value{Text: s.states.New})
	}
	return s.usesCompanion(ctx)
}

// onlyCompanionKnows reports whether the companion holds a discard or a redirect that the table has no column for.
func (s *Store) onlyCompanionKnows(ctx context.Context) (bool, error) {
	if !s.hasCompanion || s.rules().ShowsDiscard() != "FALSE" {
		return false, nil
	}
	found, err := s.exists(ctx, s.companion+" WHERE state = 'DISCARDED' OR "+redirect.Noted("last_error"))
	if s.db.Denied(err) { // the relays of this user cannot have written it
		return false, nil
	}
	return found, err
}

func (s *Store) beyondBasic() bool { return s.whyNotPlain() != "" }

// whyNotPlain returns "" if the live table can be plain.
func (s *Store) whyNotPlain() string {
	c := &s.m.Columns
	switch {
	case s.m.Marker == mapping.ByNullTime:
		return fmt.Sprintf("has no status column, and marks sent rows only in column %q", c.SentAt)
	case s.m.Marker == mapping.ByStatus && (c.RetryCount == "" || c.NextRetryAt == ""):
		return "has a status column, but no column for the next retry time or the retry count"
	case s.m.Extended:
		return "is mapped with an order, a row filter, computed fields, extra columns or a content type"
	case s.sql.Traits().Untyped && s.RowIDs: // Its driver goes by rowid, and reads any time format.
		return ""
	case s.sql.Traits().Untyped:
		return "is WITHOUT ROWID, so the insertion order of its rows is unknown"
	case !s.integerID():
		return fmt.Sprintf("id column %q is %s, which does not reflect insertion order", c.ID, s.column(c.ID).FullType)
	}
	needsConversion := func(column string) bool {
		switch k := s.kind(column); column {
		case c.Status:
			return k == db.KindFlag && s.sql.Traits().NumericFlags
		case c.Headers:
			return s.column(column).Type == "bytea"
		default:
			return k == db.KindInteger || k == db.KindText || s.column(column).Type == "date"
		}
	}
	for _, column := range append(s.timeColumns(), c.Status, c.Headers) {
		if needsConversion(column) {
			return fmt.Sprintf("column %q is %s, which has to be converted", column, s.column(column).FullType)
		}
	}
	return ""
}

// companionOptional reports whether a companion only improves on the plain layout, which would keep failures
// in memory.
func (s *Store) companionOptional() bool { return s.m.Marker == mapping.ByExistence && s.integerID() }

// usesCompanion reports whether this user can work with the companion, or has to because it may hold dead or
// discarded events.
func (s *Store) usesCompanion(ctx context.Context) (bool, error) {
	if !s.hasCompanion && preflight.Reporting(ctx) {
		return true, nil
	}
	err := s.ensureCompanion(ctx)
	if !isDenied(err) {
		return true, err
	}
	if !s.hasCompanion {
		return false, nil
	}
	used, err := s.exists(ctx, s.companion+" WHERE "+notMarker)
	if s.db.Denied(err) {
		_, unused, err := s.scalar(ctx, s.sql.Unused(s.companion))
		return !unused, err
	}
	return used, err
}

// readings says what the table shows about a states.new such as "new, unsent" or "NULL": that it is meant as that
// text, or as a list of values, or both, or neither.
type readings struct {
	text, list bool
	cannotList bool // the column rejects a value of the list
}

// textOnly reports whether the list can be ruled out. A companion shows that relays may have used it.
func (s *Store) textOnly(seen readings) bool {
	return seen.cannotList || seen.text && !seen.list && !s.hasCompanion
}

func (s *Store) mayBeListed(ctx context.Context) (bool, error) {
	if !mapping.Listed(s.options.Table) || s.beyondBasic() {
		return mapping.Listed(s.options.Table), nil
	}
	seen, err := s.statusReadings(ctx)
	return !s.textOnly(seen), err
}

func (s *Store) statusReadings(ctx context.Context) (readings, error) {
	c, text := &s.m.Columns, []mapping.Value{{Text: s.states.New}}
	if k := s.kind(c.Status); k == db.KindInteger || k == db.KindFlag || s.checkValue(ctx, "", c.Status, text) != nil {
		return readings{list: true}, nil
	}
	isNull := len(s.m.Pending) == 1
	if isNull && !s.column(c.Status).Nullable || event.AsSetup(s.checkValue(ctx, "", c.Status, s.m.Pending)) != nil {
		return readings{text: true, cannotList: true}, nil
	}
	// Only the plain layout, which reads the text, records a discard in the table.
	isText := s.oneOf(c.Status, text)
	if c.LastError != "" && !s.hasCompanion {
		isText += " OR " + state.DiscardNote(s.col(c.LastError))
	}
	var seen readings
	err := s.db.Read(ctx, fmt.Sprintf("SELECT max(as_text), max(as_list) FROM (SELECT CASE WHEN %s THEN 1 END AS as_text, CASE WHEN %s THEN 1 END AS as_list FROM %s t ORDER BY %s DESC LIMIT %d) newest",
		isText, s.oneOf(c.Status, s.m.Pending), s.Table, s.col(s.order[len(s.order)-1]), sampleRows), func(values [][]byte) error {
		seen = readings{text: values[0] != nil, list: values[1] != nil}
		return nil
	})
	if s.db.Denied(err) { // the checks name the privilege
		return readings{list: true}, nil
	}
	return seen, err
}
