package postgres

import (
	"context"
	"fmt"
	"time"
)

// trustUnchanged bounds how long the server's statistics stand in for a look at the rows, since they can lose a report.
const trustUnchanged = time.Hour

var processStart = time.Now()

// version identifies the table's contents by the number of rows that were ever inserted or updated. A transaction is
// counted some seconds after its end, so whatever is read after a version includes what that version counts.
// It is "" for a view, a foreign table, a table with heirs, and on a server that counts nothing.
func (s *tableDriver) version(ctx context.Context) string {
	var writes *int64
	err := s.query(ctx, `SELECT sum(pg_stat_get_tuples_inserted(oid) + pg_stat_get_tuples_updated(oid))::int8 FROM pg_class
		WHERE oid IN (SELECT $1::oid UNION SELECT relid FROM pg_partition_tree($1::oid))
		HAVING current_setting('track_counts')::bool AND bool_and(relkind = 'p' OR relkind = 'r' AND NOT relhassubclass)`,
		[]any{s.layout.catalog.oid}, &writes)
	if err != nil || writes == nil || *writes == 0 {
		return ""
	}
	return fmt.Sprint(*writes, "@", int64(time.Since(processStart)/trustUnchanged))
}
