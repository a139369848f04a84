package binlog

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/go-mysql-org/go-mysql/replication"
)

// findRowEnd returns the index of the column that ends a row's period in a system-versioned table, or -1. MariaDB logs
// the history row of an UPDATE as an insert.
func (d *decoder) findRowEnd(ctx context.Context, t *replication.TableMapEvent) (int, error) {
	if !d.log.table.MariaDB {
		return -1, nil
	}
	schema, table := string(t.Schema), string(t.Table)
	rows, err := d.log.query(ctx, `SELECT COALESCE((SELECT column_name FROM information_schema.columns
			WHERE table_schema = ? AND table_name = ? AND generation_expression = 'ROW END'), 'row_end')
		FROM information_schema.tables WHERE table_schema = ? AND table_name = ? AND table_type = 'SYSTEM VERSIONED'`, schema, table, schema, table)
	if err != nil {
		return -1, fmt.Errorf("look for system versioning: %w", err)
	}
	if len(rows) == 0 {
		return -1, nil
	}
	return slices.Index(t.ColumnNameString(), rows[0][0]), nil
}

// isHistory reports whether a ROW END value is below the type's maximum, which marks current rows.
func isHistory(end any) bool {
	switch end := end.(type) {
	case time.Time:
		return end.Unix() != math.MaxInt32 && end.Unix() != math.MaxUint32
	case uint64:
		return end != math.MaxUint64
	}
	return false
}
