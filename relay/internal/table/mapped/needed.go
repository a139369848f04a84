package mapped

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// needed chooses between this store and the database's own. A table that both can serve must keep working with the
// privileges and the claim mode that the database's own store needs.
func (s *Store) needed(ctx context.Context) (bool, error) {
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
	if s.textOnly(seen) || s.options.Claim == relay.ClaimRows {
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
	if !s.hasCompanion || s.markedDiscarded() != "FALSE" {
		return false, nil
	}
	_, found, err := s.scalar(ctx, "SELECT 1 FROM "+s.companion+" WHERE state = 'DISCARDED' OR "+redirect.Noted("last_error")+" LIMIT 1")
	if s.db.Denied(err) { // the relays of this user cannot have written it
		return false, nil
	}
	return found, err
}

// beyondBasic reports whether the database's own store cannot serve the live table.
func (s *Store) beyondBasic() bool {
	c := &s.m.Columns
	switch {
	case s.m.Extended, s.m.Marker == mapping.ByNullTime,
		s.m.Marker == mapping.ByStatus && (c.RetryCount == "" || c.NextRetryAt == ""):
		return true
	case s.sql.Traits().Untyped: // its store goes by rowid, and reads any time format
		return !s.RowIDs
	}
	return !s.integerID() || s.sql.Traits().NumericFlags && s.kind(c.Status) == db.KindFlag || s.column(c.CreatedAt).Type == "date" ||
		slices.ContainsFunc(s.timeColumns(), func(column string) bool { return s.kind(column) == db.KindInteger || s.kind(column) == db.KindText })
}

// companionOptional reports whether a companion only improves on the database's own store, which would keep failures
// in memory.
func (s *Store) companionOptional() bool { return s.m.Marker == mapping.ByExistence && s.integerID() }

// usesCompanion reports whether this user can work with the companion, or has to because it may hold dead or
// discarded events.
func (s *Store) usesCompanion(ctx context.Context) (bool, error) {
	if !s.hasCompanion && preflight.Reporting(ctx) {
		return true, nil
	}
	err := s.ensureCompanion(ctx)
	if setup := relay.AsSetup(err); setup == nil || setup.Kind != relay.SetupPermission {
		return true, err
	}
	if !s.hasCompanion {
		return false, nil
	}
	_, used, err := s.scalar(ctx, "SELECT 1 FROM "+s.companion+" LIMIT 1")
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
	if isNull && !s.column(c.Status).Nullable || relay.AsSetup(s.checkValue(ctx, "", c.Status, s.m.Pending)) != nil {
		return readings{text: true, cannotList: true}, nil
	}
	// Only the database's own store, which reads the text, records a discard in the table.
	isText := s.oneOf(c.Status, text)
	if c.LastError != "" && !s.hasCompanion {
		isText += " OR " + s.col(c.LastError) + " LIKE " + s.sql.Literal(sqlstore.DiscardedPrefix+"%")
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
