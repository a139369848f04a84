package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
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
	}
	return s.onlyCompanionKnows(ctx)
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
	case mapping.Listed(s.options.Table):
		return "has several pending statuses, or NULL as one"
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
	if !s.hasCompanion && s.options.Report != nil {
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
