package pgdialect

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// StoredColumns omits the length from a type, because a cast to varchar(n) would truncate silently.
func (postgres) StoredColumns(ctx context.Context, query db.Query, table string) ([]db.StoredColumn, error) {
	return db.StoredColumns(query(ctx, `SELECT attname::text, format_type(atttypid, -1), CASE WHEN NOT attnotnull THEN 'YES' END,
		CASE WHEN attgenerated <> '' THEN 'GENERATED' END
		FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped ORDER BY attnum`, table))
}

func (p postgres) Export(c db.StoredColumn) (value, class string) {
	if c.Type == "bytea" {
		return p.Quote(c.Name), ""
	}
	return p.Quote(c.Name) + "::text", ""
}

func (p postgres) Import(args *[]any, c db.StoredColumn, value *string, _ string) string {
	class, cast := "", "::text::"+c.Type
	if c.Type == "bytea" {
		class, cast = "blob", "::bytea"
	}
	*args = append(*args, db.Argument(value, class))
	return p.Param(len(*args)) + cast
}

func (postgres) Insert(table string, columns []string, rows [][]string) string {
	return "INSERT INTO " + table + " " + db.Tuple(columns) + " OVERRIDING SYSTEM VALUE VALUES " + db.Join(rows, ", ", db.Tuple)
}

func (p postgres) ReserveID(ctx context.Context, query db.Query, exec db.Exec, table, column string, id int64) error {
	rows, err := query(ctx, fmt.Sprintf(`SELECT `+sequenceOf+`::text
		WHERE coalesce((SELECT max(%s) FROM %s), 0) < %d`, p.Quote(column), table, id), table, column)
	if err != nil || len(rows) == 0 || !rows[0][0].Valid {
		return err
	}
	// Without the lock, writers could pass id between the check and setval, which would then move the sequence back.
	_, err = exec(ctx, "DO "+p.Literal(fmt.Sprintf(`BEGIN
		IF coalesce(pg_sequence_last_value(%[1]s), 0) < %[2]d THEN
			SET LOCAL lock_timeout = '1s';
			LOCK TABLE %[3]s IN SHARE ROW EXCLUSIVE MODE;
			PERFORM setval(%[1]s, greatest(nextval(%[1]s), %[2]d));
		END IF; END`, rows[0][0].String+"::oid::regclass", id, table)))
	return err
}

// LacksPartition asks the planner, which then prunes every partition.
func (p postgres) LacksPartition(ctx context.Context, query db.Query, table, column string, id int64) (bool, error) {
	plan, err := query(ctx, fmt.Sprintf("EXPLAIN SELECT FROM %s WHERE %s = %d", table, p.Quote(column), id))
	return slices.ContainsFunc(plan, func(line db.Row) bool { return strings.Contains(line[0].String, "One-Time Filter: false") }), err
}
