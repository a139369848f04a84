package binlog

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

func addTo(table, id string) string { return strings.Replace(add(id), "outbox", table, 1) }

// accept reads up to a gap, which must come again at a second attempt, and returns the position that passes it.
func (r *rig) accept(l *log, p cdc.Position, reason string) cdc.Position {
	r.Helper()
	var gap *cdc.Gap
	for range 2 {
		_, err := r.tryRead(l, p)
		var ok bool
		gap, ok = errors.AsType[*cdc.Gap](err)
		require.True(r, ok, "not a gap: %v", err)
		require.Contains(r, gap.Reason, reason)
		require.NotContains(r, gap.Reason, "secret")
	}
	p, err := l.Accept(r.ctx, p, gap)
	require.NoError(r, err)
	return p
}

const (
	copyTable = "CREATE TABLE copy LIKE outbox"
	swap      = "RENAME TABLE outbox TO old, copy TO outbox"
	partition = "ALTER TABLE outbox PARTITION BY KEY (id) PARTITIONS 1"
	exchange  = "ALTER TABLE outbox EXCHANGE PARTITION p0 WITH TABLE copy"
)

func TestStream_delivers_through_renames_and_swaps(t *testing.T) {
	t.Parallel()
	online := func(shadow string, last string) []string {
		return []string{"CREATE TABLE " + shadow + " LIKE outbox", "ALTER TABLE " + shadow + " ADD note TEXT",
			"INSERT INTO " + shadow + " SELECT *, NULL FROM outbox", "RENAME TABLE outbox TO _outbox_old, " + shadow + " TO outbox", last, add("b")}
	}
	for name, statements := range map[string][]string{
		"renamed behind a view":   {"RENAME TABLE outbox TO v2", "CREATE VIEW outbox AS SELECT * FROM v2", add("b")},
		"renamed and back":        {"ALTER TABLE `outbox` ADD x INT, RENAME AS v2", addTo("v2", "b"), "/* x */ RENAME TABLE v2 TO outbox"},
		"pt-online-schema-change": online("_outbox_new", "DROP TABLE _outbox_old"),
		"a copy under any name":   online("copy", "DO 0"),
		"two steps":               {copyTable, "INSERT INTO copy SELECT * FROM outbox", "ALTER TABLE outbox RENAME old", "ALTER TABLE copy RENAME TO outbox", add("b")},
		"recreated":               {copyTable, "DROP TABLE outbox", "CREATE TABLE outbox LIKE copy", add("b")},
		"emptied by an exchange":  {copyTable, partition, exchange, add("b")},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(r *rig) {
				l, p := r.start()
				r.exec(add("a"))
				r.exec(statements...)
				r.expect(l, r.expect(l, p, "a b").After, "")
			})
		})
	}
}

func TestStream_delivers_from_a_table_emptied_twice_by_swapping(t *testing.T) {
	onBoth(t, func(r *rig) {
		for attempt := 1; ; attempt++ {
			l, p := r.start()
			r.exec(add("a"), copyTable, swap, "DROP TABLE old", add("b"), copyTable, swap, "DROP TABLE old")
			// Any write that another test logs as a statement might have filled the copy, so the reader rightly stops.
			if _, err := r.tryRead(l, p); err == nil || attempt == 5 {
				r.expect(l, r.expect(l, p, "a b").After, "")
				return
			}
		}
	})
}

func TestStream_reads_a_renamed_table_under_its_earlier_name(t *testing.T) {
	onBoth(t, func(r *rig) {
		_, p := r.start()
		r.exec(add("a"), "RENAME TABLE outbox TO v2", "CREATE TABLE outbox LIKE v2", addTo("v2", "b"))
		r.table.Name = "v2"
		l := r.open()
		r.expect(l, p, "a b")

		p.Table = "" // as stored by 66410a9
		r.expect(l, r.accept(l, p, "earlier name"), "b")
	})
}

func TestStream_stops_where_rows_bypass_the_log(t *testing.T) {
	t.Parallel()
	const trigger = "CREATE TRIGGER emit AFTER INSERT ON orders FOR EACH ROW "
	for name, c := range map[string]struct {
		reason     string
		statements []string
	}{
		"swapped in":                    {`events ["x"]`, []string{copyTable, "INSERT INTO copy SELECT * FROM outbox", addTo("copy", "x"), swap}},
		"swapped in, old one dropped":   {"cannot be compared", []string{copyTable, addTo("copy", "x"), swap, "DROP TABLE old"}},
		"swapped in, then deleted":      {"changed too much", []string{copyTable, addTo("copy", "x"), swap, "DELETE FROM outbox"}},
		"swapped in as a shadow table":  {`events ["x"]`, []string{"CREATE TABLE _outbox_gho LIKE outbox", addTo("_outbox_gho", "x"), "RENAME TABLE outbox TO old, _outbox_gho TO outbox"}},
		"swapped in and out":            {"received rows", []string{copyTable, addTo("copy", "x"), swap, "RENAME TABLE outbox TO copy, old TO outbox"}},
		"exchanged":                     {`events ["x"]`, []string{copyTable, partition, addTo("copy", "x"), exchange}},
		"written to the replaced table": {"was the outbox table", []string{"RENAME TABLE outbox TO v2", "CREATE TABLE outbox LIKE v2", addTo("v2", "x")}},
		"a statement and a trigger": {"binlog_format", []string{"CREATE TABLE orders (id INT)", "CREATE PROCEDURE emit() " + add("x"), trigger + "CALL emit()",
			"SET binlog_format = STATEMENT", "INSERT INTO orders VALUES (1)", "SET binlog_format = ROW"}},
	} {
		t.Run(name, func(t *testing.T) {
			onBoth(t, func(r *rig) {
				l, p := r.start()
				r.exec(add("a"))
				r.exec(append(c.statements, add("b"))...)
				after := r.expect(l, r.accept(l, p, c.reason), "a b").After
				require.NotContains(r, after.Table, "accept")
			})
		})
	}
}

func TestStream_warns_of_a_statement_that_may_have_run_a_trigger(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		var logged bytes.Buffer
		l.logger = slog.New(slog.NewTextHandler(&logged, nil))
		r.exec("CREATE TABLE orders (id INT)", "CREATE TABLE sums (n INT)", "CREATE TRIGGER emit AFTER INSERT ON orders FOR EACH ROW "+add("x"),
			"SET binlog_format = STATEMENT", "INSERT INTO sums SELECT COUNT(*) FROM orders")
		r.expect(l, p, "")
		require.Contains(r, logged.String(), "binlog_format")
	})
}

func TestStream_tells_a_table_with_a_trigger_from_its_namesake_in_another_database(t *testing.T) {
	onBoth(t, func(r *rig) {
		other := newRig(r.T, r.url.String())
		other.exec("CREATE TABLE orders (id INT)", "SET binlog_format = STATEMENT")
		r.exec("CREATE TABLE orders (id INT)", "CREATE TRIGGER emit AFTER UPDATE ON orders FOR EACH ROW "+add("x"), "INSERT INTO orders VALUES (1)")
		l, p := r.start()
		other.exec("INSERT INTO orders VALUES (1)", "UPDATE orders SET id = 2")
		r.exec("SET binlog_format = STATEMENT", "UPDATE "+other.name+".orders SET id = 3", "SET binlog_format = ROW", add("a"))
		p = r.expect(l, p, "a").After

		other.exec("UPDATE " + r.name + ".orders SET id = 4")
		r.expect(l, r.accept(l, p, "binlog_format"), "")
	})
}

func TestStream_omits_the_history_of_a_versioned_table(t *testing.T) {
	onBoth(t, func(r *rig) {
		if !r.mariadb {
			r.Skip("only MariaDB has system versioning")
		}
		r.exec("CREATE TABLE explicit LIKE outbox", "ALTER TABLE outbox ADD SYSTEM VERSIONING", `ALTER TABLE explicit ADD since TIMESTAMP(6) AS ROW START INVISIBLE,
			ADD until TIMESTAMP(6) AS ROW END INVISIBLE, ADD PERIOD FOR SYSTEM_TIME (since, until), ADD SYSTEM VERSIONING`)
		for _, r.table.Name = range []string{"outbox", "explicit"} {
			l, p := r.start()
			r.exec(addTo(r.table.Name, "a"), "UPDATE "+r.table.Name+" SET type = 'x'", "DELETE FROM "+r.table.Name, addTo(r.table.Name, "b"))
			r.expect(l, p, "a b")
		}
	})
}

func changesOf(sql string) string {
	s := statement{tokenize(sql), func(schema, table string) tableName { return tableName{schema, table} }}
	s.writes()
	return strings.ReplaceAll(fmt.Sprint(s.changes(false)), "`", "")
}

func TestStatement_changes(t *testing.T) {
	describe := func(list ...change) string { return strings.ReplaceAll(fmt.Sprint(list), "`", "") }
	a, b := tableName{"", "a"}, tableName{"d", "b`c"}
	for sql, want := range map[string]string{
		"rename tables a WAIT 1 to d . `b``c`, `d`.\"b`c\" TO a":          describe(change{table: a, other: b}, change{table: b, other: a}),
		"/*!50100 ALTER TABLE a */ -- RENAME x\n RENAME # y\n d.`b``c`":   describe(change{table: a, other: b}),
		"ALTER TABLE a RENAME COLUMN x TO y, COMMENT 'rename \\' to z'":   describe(),
		"ALTER TABLE a ADD `rename` INT":                                  describe(),
		"ALTER TABLE a CONVERT TABLE d.`b``c` TO PARTITION p VALUES IN 1": describe(change{filled, a, b, "p"}, change{kind: dropped, table: b}),
		"ALTER TABLE a IMPORT TABLESPACE":                                 describe(change{kind: filled, table: a}),
		"DROP TABLE IF EXISTS a /* generated by server */":                describe(change{kind: dropped, table: a}),
		"DROP TEMPORARY TABLE a":                                          describe(),
		"RENAME USER a TO b":                                              describe(),
		"SET STATEMENT lock_wait_timeout = 1 FOR TRUNCATE a":              describe(change{kind: truncated, table: a}),
	} {
		require.Equal(t, want, changesOf(sql), sql)
	}
}

func FuzzStatement(f *testing.F) {
	for _, seed := range []string{"RENAME TABLE a TO `b``", "/*!1 ALTER TABLE a EXCHANGE PARTITION p WITH TABLE \"b\\", "INSERT a (", "CREATE TABLE /*"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, sql string) {
		require.LessOrEqual(t, len(tokenize(sql)), len(sql))
		require.Equal(t, changesOf(sql), changesOf("/* comment */ "+sql))
	})
}

func TestStream_notices_a_trigger_as_soon_as_it_is_created(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		s, err := l.Open(r.ctx, p)
		require.NoError(r, err)
		defer s.Close()
		r.exec("CREATE TABLE orders (id INT)", "SET binlog_format = STATEMENT", "INSERT INTO orders VALUES (1)", "SET binlog_format = ROW", add("a"))
		for b := (cdc.Batch{}); len(b.Changes) == 0; {
			b, err = s.Next(r.ctx, 1, 1<<20)
			require.NoError(r, err)
		}
		r.exec("CREATE TRIGGER emit AFTER INSERT ON orders FOR EACH ROW "+add("x"), "SET binlog_format = STATEMENT", "INSERT INTO orders VALUES (2)",
			"SET binlog_format = ROW", add("b"))
		for b := (cdc.Batch{}); err == nil; require.Empty(r, b.Changes) {
			b, err = s.Next(r.ctx, 1, 1<<20)
		}
		require.ErrorContains(r, err, "binlog_format")
	})
}
