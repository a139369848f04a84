package pgwal

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// firstRows is how much of a partition is searched. The rows that it started with come first.
const firstRows = 100_000

// The row of a system column dates from the table's creation. No other transaction can write to a table before the one
// that creates it commits.
const partitionQuery = `SELECT coalesce(pg_get_partition_constraintdef(c.oid), 'TRUE'), pg_relation_size(c.oid) = 0,
		i.xmin::text, i.cmin::text::int8, i.xmin = a.xmin, c.xmin::text, c.cmin::text::int8,
		EXISTS (SELECT FROM pg_attribute r WHERE r.attrelid = $3 AND r.xmin = c.xmin)
	FROM pg_class c, pg_attribute a, pg_inherits i WHERE c.oid = $1 AND a.attrelid = c.oid AND a.attnum = -1 AND i.inhrelid = $2::text::oid`

// checkPartition looks for unsent rows that the publication has not seen, going by the transaction that wrote them:
// those from before the partition was attached, if isNew, and those that SET LOGGED has rewritten.
func (l *walLog) checkPartition(ctx context.Context, t *pgtable.Table, p partition, isNew bool) (gap string, err error) {
	var (
		bounds, attachedIn, changedIn    string
		attachedAt, changedAt            int64 // command ids
		empty, createdAttached, reshaped bool
	)
	err = l.query(ctx, partitionQuery, []any{p.oid, p.attachedBy, t.OID},
		&bounds, &empty, &attachedIn, &attachedAt, &createdAttached, &changedIn, &changedAt, &reshaped)
	if err != nil {
		return "", fmt.Errorf("inspect partition %s: %w", p.name, err)
	}
	if empty {
		return "", nil
	}
	earlierIn := func(xid string, command int64) string {
		return fmt.Sprintf("written = '%s' AND command <= %d", xid, command)
	}
	attached, rewritten := "FALSE", "FALSE"
	if isNew {
		if attached = earlierIn(attachedIn, attachedAt); !createdAttached {
			attached += fmt.Sprintf(" OR age(written) NOT BETWEEN 0 AND age('%s'::xid)", attachedIn)
		}
	}
	if !reshaped { // changing a column rewrites the rows too
		rewritten = earlierIn(changedIn, changedAt)
	}
	var before, unlogged int64
	err = l.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "SET LOCAL row_security = off; SET LOCAL synchronize_seqscans = off; SET LOCAL enable_indexscan = off"); err != nil {
				return err
			}
			// Through the table, since privileges on it do not extend to its partitions.
			return tx.QueryRow(ctx, fmt.Sprintf(`SELECT count(*) FILTER (WHERE %s), count(*) FILTER (WHERE %s)
				FROM (SELECT xmin AS written, cmin::text::int8 AS command, %s AS unsent FROM %s t WHERE tableoid = %d AND (%s) LIMIT %d) r WHERE unsent`,
				attached, rewritten, unsent(t.Mapping), t.Name, p.oid, bounds, firstRows), pgx.QueryExecModeExec).Scan(&before, &unlogged)
		})
	})
	switch {
	case db.SQLState(err) == codePrivilege && isNew && !createdAttached:
		return fmt.Sprintf("partition %s was attached and has rows, and user %s may not read when they were inserted", p.name, t.User), nil
	case db.SQLState(err) == codePrivilege:
		return "", nil
	case err != nil:
		return "", fmt.Errorf("inspect partition %s: %w", p.name, err)
	case before > 0:
		return fmt.Sprintf("partition %s was attached with rows (at least %d), which are in the table's log only if it was a partition when they were inserted", p.name, before), nil
	case unlogged > 0:
		return fmt.Sprintf("partition %s was rewritten as by SET LOGGED; rows inserted while it was unlogged are not in the WAL", p.name), nil
	}
	return "", nil
}
