package table

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// A time with a zone is in UTC in a row id. 66410a9 wrote it as its session printed it, so companion rows and progress
// records may hold another spelling: on PostgreSQL with the offset, on MySQL in the zone of the session.

func (s *Store) zonedID() bool {
	return slices.ContainsFunc(s.m.ID, func(column string) bool { return s.kind(column) == db.KindInstant })
}

// respelled returns each id as it would be written today if 66410a9 had written it.
func (s *Store) respelled(ctx context.Context, ids []event.RowID) (respelled []event.RowID, err error) {
	for part := range slices.Chunk(ids, 500) { // a select list is limited
		list := db.Join(part, ", ", func(id event.RowID) string {
			values := strings.Split(string(id), ",")
			for i, value := range values {
				if values[i] = s.sql.Literal(value); i < len(s.m.ID) && s.kind(s.m.ID[i]) == db.KindInstant && db.TimeInID.MatchString(value) {
					values[i] = s.sql.IDTime(s.ref(s.m.ID[i]), value)
				}
			}
			return "concat_ws(',', " + strings.Join(values, ", ") + ")"
		})
		err := s.db.Read(ctx, "SELECT "+list, func(values [][]byte) error {
			for _, v := range values {
				respelled = append(respelled, event.RowID(v))
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return respelled, nil
}

// addRespelled adds the rows that ids name in another spelling, under that spelling.
func (s *Store) addRespelled(ctx context.Context, rows map[event.RowID]*row, ids []event.RowID, fields []mapping.Field) error {
	missing := slices.DeleteFunc(slices.Clone(ids), func(id event.RowID) bool { return rows[id] != nil })
	current, err := s.respelled(ctx, missing)
	if err != nil {
		return err
	}
	found := map[event.RowID]*row{}
	err = s.eachRow(ctx, current, fields, func(r *row) { r.Payload, found[r.Row] = nil, r })
	for i, id := range current {
		if found[id] != nil {
			rows[missing[i]] = found[id]
		}
	}
	return err
}

// adoptCompanion makes companion rows in another spelling match their events. A store that may write corrects them.
func (s *Store) adoptCompanion(ctx context.Context) error {
	if !s.hasCompanion || !s.zonedID() {
		return nil
	}
	ids, err := s.rowIDs(ctx, "SELECT row_id FROM "+s.companion)
	if err != nil {
		return err
	}
	rows, err := s.lookup(ctx, ids)
	if err != nil {
		return err
	}
	if !s.options.ReadOnly && s.options.Report == nil {
		return s.respellCompanion(ctx, rows)
	}
	for id, r := range rows {
		if r.Row != id && !r.tracked {
			s.storedIDs += " WHEN " + s.rowLiteral(r.Row) + " THEN " + s.rowLiteral(id)
		}
	}
	return nil
}

// respellCompanion takes the result of a lookup of companion ids.
func (s *Store) respellCompanion(ctx context.Context, rows map[event.RowID]*row) error {
	var statements []string
	for id, r := range rows {
		if r.Row == id {
			continue
		}
		// If both spellings have a row, a discard is what counts.
		discarded := fmt.Sprintf("(SELECT count(*) FROM (SELECT state FROM %s WHERE row_id = %s LIMIT 1) o WHERE state = 'DISCARDED') > 0", s.companion, s.rowLiteral(id))
		taken := fmt.Sprintf("(SELECT count(*) FROM (SELECT 1 FROM %s WHERE row_id = %s LIMIT 1) o) > 0", s.companion, s.rowLiteral(r.Row))
		statements = append(statements, s.deleteRetries([]event.RowID{r.Row})+" AND "+discarded, s.deleteRetries([]event.RowID{id})+" AND "+taken,
			fmt.Sprintf("UPDATE %s SET row_id = %s WHERE row_id = %s", s.companion, s.rowLiteral(r.Row), s.rowLiteral(id)))
	}
	for part := range slices.Chunk(statements, 300) {
		if _, err := s.db.Write(ctx, part...); err != nil {
			return fmt.Errorf("update the row ids in %s: %w", s.companion, err)
		}
	}
	return nil
}
