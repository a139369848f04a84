package inbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// keepPostgres does all of it in one transaction under the table's lock. Beside the days there are two
// partitions without end, so that no event finds none: "before", whose events are refused and which holds
// nothing, and "after", from which days to come are cut.
func (b *Inbox) keepPostgres(ctx context.Context, db *sql.DB, first, last time.Time) (c changes, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return c, fmt.Errorf("begin: %w", err)
	}
	defer func() { _ = tx.Rollback() }()
	parent, _ := b.table.dialect.QuoteTable(b.table.name)
	for _, statement := range []string{"SET LOCAL lock_timeout = '2s'", "LOCK TABLE " + parent + " IN ACCESS EXCLUSIVE MODE"} {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return c, fmt.Errorf("lock the table: %w", err)
		}
	}
	names, err := texts(ctx, tx, `SELECT c.relname::text FROM pg_catalog.pg_inherits i JOIN pg_catalog.pg_class c ON c.oid = i.inhrelid
		WHERE i.inhparent = to_regclass($1) ORDER BY c.relname`, parent)
	if err != nil {
		return c, fmt.Errorf("list partitions: %w", err)
	}
	parts, _ := outbox.SplitTable(b.table.name)
	bare := parts[len(parts)-1]
	have, err := parseDays(names, bare+"_", bare+"_before", bare+"_after")
	if err != nil {
		return c, err
	}
	c = change(have, first, last)
	for _, statement := range b.postgresChanges(parts, names, c, first, last) {
		if _, err := tx.ExecContext(ctx, statement); err != nil {
			return changes{}, fmt.Errorf("%s: %w", statement, err)
		}
	}
	if err := tx.Commit(); err != nil {
		return changes{}, fmt.Errorf("commit: %w", err)
	}
	return c, nil
}

func (b *Inbox) postgresChanges(parts, names []string, c changes, first, last time.Time) (statements []string) {
	do := func(format string, args ...any) { statements = append(statements, fmt.Sprintf(format, args...)) }
	parent, _ := b.table.dialect.QuoteTable(b.table.name)
	quote := func(suffix string) string { // in the schema of the table
		own := parts[len(parts)-1] + "_" + suffix
		if len(parts) == 1 {
			return b.table.dialect.QuoteIdent(own)
		}
		return b.table.dialect.QuoteIdent(parts[0]) + "." + b.table.dialect.QuoteIdent(own)
	}
	literal := func(d time.Time) string { return "'" + d.Format(time.DateOnly) + "'" }
	partition := func(name, from, to string) {
		do("CREATE TABLE %s PARTITION OF %s FOR VALUES FROM (%s) TO (%s)", name, parent, from, to)
	}
	if len(c.drop) > 0 || len(names) == 0 {
		if len(names) > 0 {
			do("DROP TABLE %s", quote("before"))
		}
		for _, d := range c.drop {
			do("DROP TABLE %s", quote(d.Format(dayName)))
		}
	}
	if len(c.create) > 0 && len(names) > 0 {
		do("ALTER TABLE %s DETACH PARTITION %s", parent, quote("after"))
		do("ALTER TABLE %s RENAME TO %s", quote("after"), b.table.dialect.QuoteIdent(parts[len(parts)-1]+"_moved"))
	}
	if len(c.drop) > 0 || len(names) == 0 {
		partition(quote("before"), "MINVALUE", literal(first))
	}
	if len(c.create) == 0 {
		return statements
	}
	for _, d := range c.create {
		partition(quote(d.Format(dayName)), literal(d), literal(d.Add(day)))
	}
	partition(quote("after"), literal(last.Add(day)), "MAXVALUE")
	if len(names) > 0 {
		do("INSERT INTO %s SELECT * FROM %s", parent, quote("moved"))
		do("DROP TABLE %s", quote("moved"))
	}
	return statements
}

// keepMySQL does it in one statement each way. A range of MySQL has no lower end: events of earlier days
// than the first fall to it, and are refused.
func (b *Inbox) keepMySQL(ctx context.Context, db *sql.DB, first, last time.Time) (c changes, err error) {
	conn, err := db.Conn(ctx)
	if err != nil {
		return c, fmt.Errorf("connect: %w", err)
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.ExecContext(ctx, "SET SESSION lock_wait_timeout = 2"); err != nil {
		return c, fmt.Errorf("set the lock timeout: %w", err)
	}
	defer func() { _, _ = conn.ExecContext(context.WithoutCancel(ctx), "SET SESSION lock_wait_timeout = DEFAULT") }()
	const lock = "CONCAT('postrider_', LEFT(SHA2(CONCAT('days ', DATABASE(), ' ', ?), 256), 40))"
	var got sql.NullInt64
	if err := conn.QueryRowContext(ctx, "SELECT GET_LOCK("+lock+", 2)", b.table.name).Scan(&got); err != nil {
		return c, fmt.Errorf("acquire the maintenance lock: %w", err)
	}
	if got.Int64 != 1 {
		return c, errors.New("another session is maintaining the partitions")
	}
	defer func() {
		_, _ = conn.ExecContext(context.WithoutCancel(ctx), "SELECT RELEASE_LOCK("+lock+")", b.table.name)
	}()
	parts, _ := outbox.SplitTable(b.table.name)
	names, err := texts(ctx, conn, `SELECT PARTITION_NAME FROM information_schema.PARTITIONS WHERE TABLE_SCHEMA = COALESCE(NULLIF(?, ''), DATABASE())
		AND TABLE_NAME = ? AND PARTITION_NAME IS NOT NULL ORDER BY PARTITION_ORDINAL_POSITION`, strings.Join(parts[:len(parts)-1], ""), b.table.bare)
	if err != nil {
		return c, fmt.Errorf("list partitions: %w", err)
	}
	have, err := parseDays(names, "d", "after")
	if err != nil {
		return c, err
	}
	c = change(have, first, last)
	for _, statement := range b.mysqlChanges(c) {
		if _, err := conn.ExecContext(ctx, statement); err != nil {
			return changes{}, fmt.Errorf("%s: %w", statement, err)
		}
	}
	return c, nil
}

func (b *Inbox) mysqlChanges(c changes) (statements []string) {
	parent, _ := b.table.dialect.QuoteTable(b.table.name)
	if len(c.create) > 0 {
		var days []string
		for _, d := range c.create {
			days = append(days, "PARTITION d"+d.Format(dayName)+" VALUES LESS THAN ('"+d.Add(day).Format(time.DateOnly)+"')")
		}
		days = append(days, "PARTITION `after` VALUES LESS THAN (MAXVALUE)")
		statements = append(statements, "ALTER TABLE "+parent+" REORGANIZE PARTITION `after` INTO ("+strings.Join(days, ", ")+")")
	}
	if len(c.drop) > 0 {
		var days []string
		for _, d := range c.drop {
			days = append(days, "d"+d.Format(dayName))
		}
		statements = append(statements, "ALTER TABLE "+parent+" DROP PARTITION "+strings.Join(days, ", "))
	}
	return statements
}
