package schema

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// ErrNotPartitioned is wrapped by the error of [Layout.Apply] when [Layout.Partitioned] meets an existing plain table.
var ErrNotPartitioned = errors.New("already exists and is not partitioned")

const (
	// partitionIDs is the id range of a partition. Storage runs out first, so writers never depend on maintenance.
	partitionIDs      int64 = 100_000_000_000
	initialPartitions int64 = 3
	// maxPartitionedName leaves room for "_p" and eight digits in a PostgreSQL identifier.
	maxPartitionedName = 53
)

var (
	postgresTableEnd = regexp.MustCompile(`(?s),\s+CONSTRAINT outbox_events_event_id_key UNIQUE \(event_id\)\s+\) (WITH \(.*?\n\));`)
	partitionSuffix  = regexp.MustCompile(`^p\d+$`)
)

func (l Layout) validatePartitioned(d outbox.Dialect, at location) error {
	switch {
	case l.Partitioned && d == outbox.SQLite:
		return diagnosis.New("SQLite has no partitioned tables", "use a plain table with retention.mode: delete")
	case l.Partitioned && d == outbox.Postgres && len(at.outbox) > maxPartitionedName:
		return diagnosis.New(fmt.Sprintf("table name %q leaves no room for a partition number", at.outbox), fmt.Sprintf("use at most %d bytes", maxPartitionedName))
	}
	return nil
}

// partition makes a migration file create a partitioned outbox, if one was requested.
func (c catalogue) partition(sql string) string {
	if !c.partitioned {
		return sql
	}
	if c.dialect == outbox.Postgres {
		end := "\n) PARTITION BY RANGE (id);\n\n-- event_id is unique within each partition only."
		for n := range initialPartitions {
			end += fmt.Sprintf("\nCREATE TABLE IF NOT EXISTS outbox_events_p%d PARTITION OF outbox_events (UNIQUE (event_id))\n"+
				"FOR VALUES FROM (%d) TO (%d) ${1};", n, n*partitionIDs, (n+1)*partitionIDs)
		}
		return postgresTableEnd.ReplaceAllString(sql, end)
	}
	before, after, found := strings.Cut(sql, "UNIQUE KEY outbox_events_event_id_key")
	if !found {
		return sql
	}
	var ranges []string
	for n := range initialPartitions {
		ranges = append(ranges, fmt.Sprintf("    PARTITION p%d VALUES LESS THAN (%d)", n, (n+1)*partitionIDs))
	}
	return before + "-- Not unique: a unique key of a partitioned table must include id.\n    KEY outbox_events_event_id_key" +
		strings.Replace(after, "ROW_FORMAT = DYNAMIC;", "ROW_FORMAT = DYNAMIC\nPARTITION BY RANGE (id) (\n"+strings.Join(ranges, ",\n")+"\n);", 1)
}

// checkPartitioned rejects an existing plain outbox table if a partitioned one was requested.
func (c catalogue) checkPartitioned(ctx context.Context) error {
	if !c.partitioned {
		return nil
	}
	query := "SELECT count(*) FROM pg_catalog.pg_class WHERE oid = to_regclass($1) AND relkind <> 'p'"
	args := []any{c.quoted(defaultOutbox)}
	if c.dialect != outbox.Postgres {
		query = `SELECT COUNT(*) FROM information_schema.PARTITIONS
			WHERE TABLE_SCHEMA = COALESCE(NULLIF(?, ''), DATABASE()) AND TABLE_NAME = ? AND PARTITION_NAME IS NULL`
		args = []any{c.at.schema, c.at.name(defaultOutbox)}
	}
	var plain int
	if err := c.conn.QueryRowContext(ctx, query, args...).Scan(&plain); err != nil {
		return fmt.Errorf("read partitions of %s: %w", c.at.label(defaultOutbox), err)
	}
	if plain > 0 {
		return fmt.Errorf("table %s %w\nto keep it, omit --partitioned (Layout.Partitioned in Go)\n"+
			"to convert it, see docs/reference/tables.md#converting-to-partitions", c.at.label(defaultOutbox), ErrNotPartitioned)
	}
	return nil
}
