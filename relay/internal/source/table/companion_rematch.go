package table

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// stored is the identity of a companion row.
type stored struct {
	row            event.RowID
	tagColumn, tag string
	discarded      bool
}

// current is the identity of an outbox row under today's mapping.
type current struct {
	row event.RowID
	tag string
}

// heldEvents reads the companion rows whose loss would publish an event that an operator has not released.
func (s *Store) heldEvents(ctx context.Context, companion string) (held []stored, err error) {
	err = s.db.Read(ctx, "SELECT row_id, tag_column, tag, state FROM "+companion+" WHERE state <> 'FAILED'", func(v [][]byte) error {
		held = append(held, stored{event.RowID(v[0]), string(v[1]), string(v[2]), string(v[3]) == string(event.StateDiscarded)})
		return nil
	})
	return held, err
}

// as returns a store that builds row ids and tags from other columns.
func (s *Store) as(id []string, tagColumn string) *Store {
	m := *s.m
	m.ID = id
	return &Store{dialect: s.dialect, db: s.db, options: s.options, m: &m, tagColumn: tagColumn}
}

// locate finds the outbox rows that companion rows describe if their row ids were built from the columns id.
func (s *Store) locate(ctx context.Context, id []string, held []stored) (map[stored]current, error) {
	found, byColumn := map[stored]current{}, map[string]map[event.RowID]stored{}
	for _, h := range held {
		if byColumn[h.tagColumn] == nil {
			byColumn[h.tagColumn] = map[event.RowID]stored{}
		}
		byColumn[h.tagColumn][h.row] = h
	}
	for column, rows := range byColumn {
		comparable := s.column(column).Name != ""
		if !comparable {
			column = ""
		}
		former := s.as(id, column)
		for part := range slices.Chunk(slices.Collect(maps.Keys(rows)), former.rowsPerStatement()) {
			query := fmt.Sprintf("SELECT %s, %s, %s, %s FROM %s t WHERE %s", former.rowID(), former.tag(), s.rowID(), s.tag(), s.Table, former.rowsIn(part))
			err := s.db.Read(ctx, query, func(v [][]byte) error {
				if h, ok := rows[event.RowID(v[0])]; ok && (!comparable || h.tag == string(v[1])) {
					found[h] = current{event.RowID(v[2]), string(v[3])}
				}
				return nil
			})
			if err != nil && !s.db.Denied(err) { // a column that this user cannot read was not its id or tag
				return nil, err
			}
		}
	}
	return found, nil
}

// locateAnyhow tries today's id, and then every other key that outbox.columns.id can have named.
func (s *Store) locateAnyhow(ctx context.Context, held []stored) (found map[stored]current, missing []stored, err error) {
	keys := [][]string{s.m.ID}
	for _, x := range s.Indexes {
		if x.Unique && !x.Partial && !slices.ContainsFunc(x.Columns, func(c string) bool { return !s.identifies(c) }) {
			keys = append(keys, x.Columns)
		}
	}
	found, missing = map[stored]current{}, slices.Clone(held)
	for _, id := range keys {
		some, err := s.locate(ctx, id, missing)
		if err != nil {
			return nil, nil, err
		}
		maps.Copy(found, some)
		missing = slices.DeleteFunc(missing, func(h stored) bool { _, ok := some[h]; return ok })
	}
	return found, missing, nil
}

// identifies reports whether any text can be compared with the column, or is ruled out by idLiteral first.
func (s *Store) identifies(column string) bool {
	return slices.Contains([]db.Kind{db.KindInteger, db.KindText, db.KindUUID, db.KindBinary}, s.kind(column))
}

// rematchCompanion keeps dead and discarded events so after a change of outbox.columns.id.
func (s *Store) rematchCompanion(ctx context.Context) error {
	if !s.hasCompanion {
		return nil
	}
	held, err := s.heldEvents(ctx, s.companion)
	if err != nil {
		return err
	}
	found, missing, err := s.locateAnyhow(ctx, held)
	if err == nil {
		err = s.checkLost(ctx, missing)
	}
	if maps.DeleteFunc(found, func(h stored, c current) bool { return h.row == c.row }); err != nil || len(found) == 0 {
		return err
	}
	if s.options.ReadOnly || s.options.Report != nil {
		for h, c := range found {
			s.storedIDs += " WHEN " + s.rowLiteral(c.row) + " THEN " + s.rowLiteral(h.row)
		}
		s.rematched = true
		return nil
	}
	// Two steps, because one row's new id may be another's old one.
	const aside = "%moved,"
	var first, second []string
	for h, c := range found {
		first = append(first, fmt.Sprintf("UPDATE %s SET row_id = %s WHERE row_id = %s AND tag = %s", s.companion, s.rowLiteral(aside+c.row), s.rowLiteral(h.row), s.sql.Literal(h.tag)))
		moved := fmt.Sprintf("(SELECT count(*) FROM (SELECT 1 FROM %s WHERE row_id = %s LIMIT 1) o) > 0", s.companion, s.rowLiteral(aside+c.row))
		second = append(second, s.deleteRetries([]event.RowID{c.row})+" AND "+moved, fmt.Sprintf("UPDATE %s SET row_id = %s, tag_column = %s, tag = %s WHERE row_id = %s",
			s.companion, s.rowLiteral(c.row), s.sql.Literal(s.tagColumn), s.sql.Literal(c.tag), s.rowLiteral(aside+c.row)))
	}
	if _, err := s.db.Write(ctx, append(first, second...)...); err != nil {
		return fmt.Errorf("update the row ids in %s: %w", s.companion, err)
	}
	return nil
}

// checkLost refuses to go on if the id column of discarded events has gone, and unsent rows may be those events.
// A row with today's tag column has merely been deleted.
func (s *Store) checkLost(ctx context.Context, missing []stored) error {
	for _, h := range missing {
		if !h.discarded || h.tagColumn == s.tagColumn || s.column(h.tagColumn).Name == "" || s.options.ReadOnly {
			continue
		}
		rows, err := s.rowIDs(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s AND c.state IS NULL AND %s = %s LIMIT 3",
			s.rowID(), s.joined(""), s.unsent(), s.as(s.m.ID, h.tagColumn).tag(), s.sql.Literal(h.tag)))
		if err != nil && !s.db.Denied(err) {
			return err
		}
		if len(rows) > 0 {
			return diagnosis.Conflict.New("table "+s.Table,
				fmt.Sprintf("the discarded row %q has no such id any more, and may now be one of the rows %q", h.row, rows)).
				Say("to keep it discarded: ").SQL(fmt.Sprintf("UPDATE %s SET row_id = %s WHERE row_id = %s", s.companion, s.rowLiteral(rows[0]), s.rowLiteral(h.row))).
				Say("\nto publish it: ").SQL(s.deleteRetries([]event.RowID{h.row}))
		}
	}
	return nil
}
