package table

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// orphanedCompanions lists the companion tables in this schema whose outbox table no longer exists.
func (s *Store) orphanedCompanions(ctx context.Context) (orphans []string, err error) {
	parts := companionParts(s.Table)
	schema := parts[:len(parts)-1]
	tables := s.sql.Tables(splitName(s.Table))
	candidates, err := s.rowIDs(ctx, "SELECT name FROM ("+tables+") x WHERE name LIKE '%!_postrider' ESCAPE '!' AND name <> "+s.sql.Literal(parts[len(parts)-1]))
	if err != nil || len(candidates) == 0 {
		return nil, err
	}
	all, err := s.rowIDs(ctx, tables)
	owned := map[string]bool{}
	for _, table := range all {
		owned[companionParts(outbox.Postgres.QuoteIdent(string(table)))[0]] = true
	}
	for _, name := range candidates {
		if !owned[string(name)] {
			orphans = append(orphans, db.Join(append(slices.Clone(schema), string(name)), ".", s.sql.Quote))
		}
	}
	return orphans, err
}

// findFormerCompanion looks for the companion that this table had under another name, and the rows in it that still
// describe unsent events.
func (s *Store) findFormerCompanion(ctx context.Context) error {
	orphans, err := s.orphanedCompanions(ctx)
	if err != nil {
		return err
	}
	for _, orphan := range orphans {
		held, err := s.heldEvents(ctx, orphan)
		if err != nil { // a table of other software, or of another user's relay
			s.warn("table %s cannot be read; if it was this table's companion before a rename, its discarded events will be published", orphan)
			continue
		}
		// An integer id alone would match any table.
		held = slices.DeleteFunc(held, func(h stored) bool { return h.tagColumn != "" && s.column(h.tagColumn).Name == "" })
		found, _, err := s.locateAnyhow(ctx, held)
		if err != nil {
			return err
		}
		for h := range found {
			s.former, s.formerRows = orphan, append(s.formerRows, h.row)
		}
		if s.former != "" {
			break
		}
	}
	return ctx.Err()
}

// takeOverCompanion moves the rows that findFormerCompanion found. A store that may not write reads them in place.
func (s *Store) takeOverCompanion(ctx context.Context) error {
	if s.former == "" {
		return nil
	}
	if s.options.ReadOnly || s.options.Report != nil {
		if s.hasCompanion {
			if used, err := s.exists(ctx, s.companion+" WHERE "+notMarker); used || err != nil {
				return err
			}
		}
		s.companion, s.hasCompanion = s.former, true
		return nil
	}
	for part := range slices.Chunk(s.formerRows, idsPerStatement) {
		rows := " FROM " + s.former + " WHERE row_id IN (" + db.Join(part, ",", s.rowLiteral) + ")"
		_, err := s.db.Write(ctx, "DELETE FROM "+s.companion+" WHERE row_id IN (SELECT row_id"+rows+")", "INSERT INTO "+s.companion+" SELECT *"+rows, "DELETE"+rows)
		if err != nil {
			return diagnosis.Conflict.New("table "+s.former,
				fmt.Sprintf("holds dead or discarded events of table %s, which cannot be moved to %s: %v", s.Table, s.companion, err)).Wrap(err).
				SQL("GRANT SELECT, DELETE ON " + s.former + " TO " + s.User).Say("\nthen start again")
		}
	}
	return nil
}
