package binlog

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestStream_resumes_in_commit_order_inside_compressed_transactions(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		slow := r.session()
		slow.exec("BEGIN", add("e"))
		r.exec(add("a"), r.pick("SET binlog_transaction_compression = ON", "DO 0"),
			"BEGIN", add("b", "c"), add("d"), "DELETE FROM outbox WHERE id = 'b'", "COMMIT")
		slow.exec("COMMIT")
		all := r.expect(l, p, "a b c d e")
		l.holdBytes = 0
		require.Equal(r, all.Changes[2:], r.expect(l, all.Changes[1].After, "c d e").Changes)
		r.expect(l, all.After, "")
	})
}

func TestStream_publishes_nothing_that_was_rolled_back(t *testing.T) {
	onBoth(t, func(r *rig) {
		r.exec("CREATE TABLE plain (n INT) ENGINE = MyISAM")
		xa := func(verb, id string) string { return "XA " + verb + " '" + r.name + id + "'" }
		prepare := func(id string) *rig {
			s := r.session()
			s.atEnd(xa("ROLLBACK", id))
			s.exec(xa("START", id), add(id), xa("END", id), xa("PREPARE", id))
			return s
		}
		early := prepare("early")
		l, p := r.start()
		late, never := prepare("late"), prepare("never")
		r.exec("BEGIN", add("x"), "ROLLBACK",
			"BEGIN", add("a"), "SAVEPOINT Oné", add("y"), "CREATE TEMPORARY TABLE tmp (n INT)", r.pick("DO 0", "INSERT INTO plain VALUES (1)"),
			"SAVEPOINT two", add("z"), "ROLLBACK TO one", add("b"), "COMMIT",
			xa("START", "c"), add("c"), xa("END", "c"), xa("COMMIT", "c")+" ONE PHASE")
		never.exec(xa("ROLLBACK", "never"))
		late.exec(xa("COMMIT", "late"))
		r.expect(l, p, "a b c late")
		if tier.IsFull() { // reads the server's whole current file
			early.exec(xa("COMMIT", "early"))
			l.holdBytes = 0
			r.expect(l, p, "a b c late early")
		}
	})
}

func TestStream_follows_schema_changes_and_ignores_other_statements(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		r.exec(add("a"), "ALTER TABLE outbox DROP type, ADD trace VARCHAR(64) FIRST", add("b"),
			"ALTER TABLE outbox MODIFY aggregatetype VARCHAR(255) DEFAULT 'order' AFTER aggregateid", add("c"),
			"CREATE TABLE outbox_copy AS SELECT * FROM outbox", "FLUSH TABLE outbox", "CREATE PROCEDURE p() "+add("d"), "CALL p()",
			r.pick("SET binlog_row_value_options = PARTIAL_JSON", "CREATE SEQUENCE s"), "UPDATE outbox SET payload = JSON_SET(payload, '$.a', 1)",
			"TRUNCATE outbox", add("e"), "SET binlog_format = STATEMENT", "INSERT INTO outbox_copy SELECT * FROM outbox")
		for _, c := range r.expect(l, p, "a b c d e").Changes {
			require.Equal(r, "order k", c.Event.AggregateType+" "+*c.Event.Key)
		}
	})
}

func TestStream_stops_at_an_insert_that_it_cannot_decode(t *testing.T) {
	onBoth(t, func(r *rig) {
		for setting, value := range map[string]string{"binlog_row_image": "MINIMAL", "binlog_format": "STATEMENT"} {
			l, p := r.start()
			r.session().exec(add(setting), "SET "+setting+" = "+value, "/* app */ "+add(value))
			b, err := r.tryRead(l, p)
			require.ErrorContains(r, err, setting)
			require.NotContains(r, err.Error(), "secret")
			require.Len(r, b.Changes, 1)
		}
	})
}

func TestStream_rejects_a_position_from_elsewhere(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		_, at, _ := strings.Cut(p.Log, " ")
		for _, text := range []string{"", "0/16B3748", "mysql=3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5", "mariadb=7-7-7", "mariadb=0-1-1 " + at} {
			_, err := l.Open(r.ctx, cdc.Position{Log: text})
			require.ErrorIs(r, err, cdc.ErrPositionLost, text)
		}
	})
}

func TestStream_advances_while_the_outbox_is_idle(t *testing.T) {
	onBoth(t, func(r *rig) {
		l, p := r.start()
		s, err := l.Open(r.ctx, p)
		require.NoError(r, err)
		defer func() { _ = s.Close() }()
		r.exec("CREATE TABLE other (n INT)")
		lag, err := l.Lag(r.ctx, p)
		require.NoError(r, err)
		require.Positive(r, lag.BehindBytes)
		passed, err := l.Barrier(r.ctx)
		require.NoError(r, err)
		require.False(r, passed(p))
		for !passed(p) {
			b, err := s.Next(r.ctx, 10, 1<<20)
			require.NoError(r, err)
			require.Empty(r, b.Changes)
			p = b.After
		}
	})
}

func readsHugeTransactionInBoundedMemory(r *rig) {
	l, p := r.start()
	r.exec("ALTER TABLE outbox DROP PRIMARY KEY", `INSERT INTO outbox (id, payload) WITH RECURSIVE s(n) AS (SELECT 0 UNION ALL SELECT n + 1 FROM s WHERE n < 999)
SELECT a.n * 1000 + b.n, '{"text": "`+strings.Repeat("x", 100)+`"}' FROM s a, s b`)
	s, err := l.Open(r.ctx, p)
	require.NoError(r, err)
	defer func() { _ = s.Close() }()
	var peak uint64
	events, sampleAt := 0, 0
	for caughtUp := false; !caughtUp; {
		b, err := s.Next(r.ctx, 5000, 8<<20)
		require.NoError(r, err)
		if events, caughtUp = events+len(b.Changes), b.CaughtUp; events > sampleAt {
			var m runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&m)
			peak, sampleAt = max(peak, m.HeapAlloc), sampleAt+100_000
		}
	}
	r.Logf("live heap: %d MiB", peak>>20)
	require.Equal(r, 1_000_000, events)
	require.Less(r, peak, uint64(80<<20))
}

func TestInsertsInto(t *testing.T) {
	pattern := insertPattern("shop", "outbox")
	for query, want := range map[string]bool{
		"insert outbox values (1)": true, "REPLACE /* c */ INTO`shop` . `outbox`(id) VALUES (1)": true,
		"INSERT IGNORE INTO \"outbox\"VALUES (1)": true, "LOAD DATA INFILE 'f' INTO TABLE `outbox` FIELDS": true,
		"INSERT INTO outbox_old SELECT * FROM outbox ": false, "INSERT INTO other.outbox VALUES (1)": false,
		"INSERT INTO outbox.t VALUES (1)": false, "DELETE FROM outbox WHERE 1": false,
	} {
		require.Equal(t, want, pattern.MatchString(query), query)
	}
}

func FuzzParsePosition(f *testing.F) {
	f.Add("mariadb", "mariadb=0-1-5,1-2-3 part=1-2-4/7 tx=0-1-6 at=1/binlog.000001/4")
	f.Add("mysql", "mysql=3e11fa47-71ca-11e1-9e33-c80aa9429562:1-5:tag:1 at=1/a%20b.000001/4")
	f.Fuzz(func(t *testing.T, flavor, text string) {
		if p, err := parsePosition(flavor, cdc.Position{Log: text}); err != nil {
			require.ErrorIs(t, err, cdc.ErrPositionLost)
		} else {
			require.True(t, strings.HasPrefix(p.format(flavor), flavor+"="))
		}
	})
}
