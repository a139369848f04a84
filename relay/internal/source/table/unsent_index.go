package table

import (
	"cmp"
	"context"
	"regexp"
	"slices"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// findsUnsent reports whether an index spares a scan of the sent rows. marker is the column that tells them from unsent ones.
func (s *Store) findsUnsent(ctx context.Context, x db.Index, marker string) bool {
	leads := slices.Index(x.Columns, marker) == 0
	switch {
	case !x.Partial:
		return leads
	case s.sql.Traits().Embedded: // SQLite refuses an index whose predicate it cannot derive from the query.
		_, _, err := s.scalar(ctx, "EXPLAIN QUERY PLAN SELECT 1 FROM "+s.Table+" t INDEXED BY "+s.sql.Quote(x.Name)+" WHERE "+s.listed())
		return err == nil
	}
	mentions := func(column string) bool {
		return regexp.MustCompile(`(?i)(^|[^\pL\pN_'])` + regexp.QuoteMeta(column) + `($|[^\pL\pN_'])`).MatchString(x.Predicate)
	}
	if !leads && !mentions(marker) {
		return false
	}
	// The predicate must hold for every row that the relay's query asks for, of which only those conditions are known.
	known := map[string]string{}
	for _, c := range s.m.Where {
		known[c.Column] = s.value(c.Column, c.Values[0])
	}
	columns := []string{marker}
	for _, c := range s.Columns {
		if c.Name != marker && mentions(c.Name) {
			columns = append(columns, c.Name)
		}
	}
	unsent := slices.Concat(s.m.Pending, s.ownValues(s.states.Sending), s.ownValues(s.states.Failed))
	if !s.skipsDead() {
		unsent = append(unsent, s.ownValues(s.states.Dead)...)
	}
	if s.m.Marker == mapping.ByNullTime {
		unsent = []mapping.Value{{Null: true}}
	}
	return !slices.ContainsFunc(unsent, func(v mapping.Value) bool {
		known[marker] = s.value(marker, v)
		row := db.Join(columns, ", ", func(column string) string { return cmp.Or(known[column], "NULL") })
		// The first half gives the values their columns' types.
		holds, err := s.exists(ctx, "(SELECT "+db.Join(columns, ", ", s.sql.Quote)+" FROM "+s.Table+" WHERE FALSE UNION ALL SELECT "+row+") t WHERE "+x.Predicate)
		return !holds && err == nil // Advice that may be wrong must not fail doctor.
	})
}
