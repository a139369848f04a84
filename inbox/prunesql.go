package inbox

import (
	"fmt"

	"github.com/postrider/postrider/outbox"
)

// pruneSQL are the statements of one dialect. Times travel as text, which stamp writes and RFC 3339 reads.
type pruneSQL struct {
	clocks  string // two columns
	raise   string // group, horizon: never lowers it
	reach   string // pruned_to, group
	reached string // group; the row is there, the value may be null
	oldest  string // group
	count   string // group, until
	remove  string // group, from, until, limit

	// These two replace remove where a search by time may read the whole table.
	list         string // It takes the arguments of remove and a batch size, and returns the count and the ids of each batch.
	removeListed string // It takes the group, those ids and until.
}

func (b *Inbox) pruneSQL() (pruneSQL, error) {
	clock, mapped := b.table.set[b.table.processedAt]
	switch b.table.dialect {
	case outbox.Postgres:
		if !mapped {
			clock = "clock_timestamp()"
		}
		return b.postgresPrune(clock), nil
	case outbox.SQLite:
		if mapped {
			return pruneSQL{}, fmt.Errorf("column %s is set by %s, but only the standard inbox table's timestamp format can be compared as text",
				b.table.processedAt, clock)
		}
		return b.sqlitePrune(), nil
	}
	if !mapped {
		clock = "UTC_TIMESTAMP(6)"
	}
	return b.mysqlPrune(clock), nil
}

func (b *Inbox) postgresPrune(clock string) pruneSQL {
	table, at, group, id := b.table.quoted()
	text := func(expression string) string {
		return `to_char((` + expression + `)::timestamptz AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`
	}
	return pruneSQL{
		clocks: "SELECT " + text(clock) + ", " + text("clock_timestamp()"),
		raise: "INSERT INTO " + b.horizon.quoted + " AS h (consumer_group, horizon) VALUES ($1, $2::timestamptz) " +
			"ON CONFLICT (consumer_group) DO UPDATE SET horizon = GREATEST(h.horizon, excluded.horizon), updated_at = clock_timestamp()",
		reach:   "UPDATE " + b.horizon.quoted + " SET pruned_to = $1::timestamptz WHERE consumer_group = $2",
		reached: "SELECT " + text("pruned_to") + " FROM " + b.horizon.quoted + " WHERE consumer_group = $1",
		oldest:  "SELECT " + text("min("+at+")") + " FROM " + table + " WHERE " + group + " = $1",
		count:   "SELECT count(*) FROM " + table + " WHERE " + group + " = $1 AND " + at + " < $2::timestamptz",
		list: "SELECT count(*), array_agg(id)::text FROM (SELECT " + id + " AS id, row_number() OVER () - 1 AS n FROM " + table +
			" WHERE " + group + " = $1 AND " + at + " >= $2::timestamptz AND " + at + " < $3::timestamptz LIMIT $4) AS old GROUP BY n / $5 ORDER BY min(n)",
		// A row may have been replaced since it was listed. IS TRUE keeps the planner from using the index of the time for that.
		// The subquery hides the name from the planner, which would scan a group that its statistics lack. It has the column's type.
		removeListed: "DELETE FROM " + table + " WHERE " + group + " = (SELECT COALESCE($1, (NULL::" + table + ")." + group + ")) AND " +
			id + " = ANY ($2) AND (" + at + " < $3::timestamptz) IS TRUE",
	}
}

func (b *Inbox) sqlitePrune() pruneSQL {
	table, at, group, id := b.table.quoted()
	const now = "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"
	return pruneSQL{
		clocks: "SELECT " + now + ", " + now,
		raise: "INSERT INTO " + b.horizon.quoted + " AS h (consumer_group, horizon) VALUES (?, ?) " +
			"ON CONFLICT (consumer_group) DO UPDATE SET horizon = max(h.horizon, excluded.horizon), updated_at = " + now,
		reach:   "UPDATE " + b.horizon.quoted + " SET pruned_to = ? WHERE consumer_group = ?",
		reached: "SELECT pruned_to FROM " + b.horizon.quoted + " WHERE consumer_group = ?",
		oldest:  "SELECT min(" + at + ") FROM " + table + " WHERE " + group + " = ?",
		count:   "SELECT count(*) FROM " + table + " WHERE " + group + " = ? AND " + at + " < ?",
		// The plus keeps the planner from walking the group's whole share of the key.
		remove: "DELETE FROM " + table + " WHERE " + group + " = ?1 AND " + id + " IN (SELECT " + id + " FROM " + table +
			" WHERE +" + group + " = ?1 AND " + at + " >= ?2 AND " + at + " < ?3 LIMIT ?4)",
	}
}

func (b *Inbox) mysqlPrune(clock string) pruneSQL {
	table, at, group, _ := b.table.quoted()
	text := func(expression string) string { return "DATE_FORMAT(" + expression + ", '%Y-%m-%dT%H:%i:%s.%fZ')" }
	return pruneSQL{
		clocks: "SELECT " + text(clock) + ", " + text("UTC_TIMESTAMP(6)"),
		raise: "INSERT INTO " + b.horizon.quoted + " (consumer_group, horizon) VALUES (?, " + b.horizon.time("?") + ") " +
			"ON DUPLICATE KEY UPDATE horizon = GREATEST(horizon, VALUES(horizon)), updated_at = UTC_TIMESTAMP(6)",
		reach:   "UPDATE " + b.horizon.quoted + " SET pruned_to = " + b.horizon.time("?") + " WHERE consumer_group = ?",
		reached: "SELECT " + text("pruned_to") + " FROM " + b.horizon.quoted + " WHERE consumer_group = ?",
		oldest:  "SELECT " + text("MIN("+at+")") + " FROM " + table + " WHERE " + group + " = ?",
		count:   "SELECT count(*) FROM " + table + " WHERE " + group + " = ? AND " + at + " < " + b.horizon.time("?"),
		// The order makes the optimiser walk the index of the time, not the group's whole share of the key.
		remove: "DELETE FROM " + table + " WHERE " + group + " = ? AND " + at + " >= " + b.horizon.time("?") + " AND " + at + " < " +
			b.horizon.time("?") + " ORDER BY " + at + " LIMIT ?",
	}
}

func (t *table) quoted() (table, processedAt, group, eventID string) {
	table, _ = t.dialect.QuoteTable(t.name)
	return table, t.dialect.QuoteIdent(t.processedAt), t.dialect.QuoteIdent(t.group), t.dialect.QuoteIdent(t.eventID)
}
