package postgres

import (
	"context"
	"time"
)

// trustUnchanged bounds how long the server's statistics stand in for a look at the rows, since they can lose a report.
const trustUnchanged = time.Hour

// version identifies the table's contents by the number of rows that were ever inserted or updated. A transaction is
// counted some seconds after its end, so whatever is read after a version includes what that version counts.
type version struct {
	writes int64
	at     time.Time // It is zero if the number is unknown.
}

// version is unknown for a view, a foreign table, a table with heirs, and on a server that counts nothing.
func (s *tableDriver) version(ctx context.Context) version {
	var writes *int64
	err := s.query(ctx, `SELECT sum(pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid))::int8 FROM pg_class
		WHERE oid IN (SELECT $1::oid UNION SELECT relid FROM pg_partition_tree($1::oid))
		HAVING current_setting('track_counts')::bool AND bool_and(relkind = 'p' OR relkind = 'r' AND NOT relhassubclass)`, []any{s.layout.catalog.oid}, &writes)
	if err != nil || writes == nil || *writes == 0 {
		return version{}
	}
	return version{*writes, time.Now()}
}

// holds reports whether what was read after v is still true at the later version.
func (v version) holds(now version) bool {
	return !v.at.IsZero() && !now.at.IsZero() && v.writes == now.writes && now.at.Sub(v.at) < trustUnchanged
}
