package binlog

import (
	"encoding/json"
	"fmt"
	tables "github.com/postrider/postrider/relay/internal/source/table"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/mysql"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func sameEvents(r *rig, want []*event.Event, got []cdc.Change) {
	r.Helper()
	require.Equal(r, len(want), len(got))
	for i, w := range want {
		g := got[i].Event
		assert.Equal(r, w.Age > 0, g.Age > 0)
		w.Age = g.Age
		if assert.Equal(r, string(w.Payload), string(g.Payload)) {
			assert.Equal(r, w, g)
		}
	}
}

// poll returns what the store reads from the table.
func (r *rig) poll() []*event.Event {
	table := r.table
	table.AfterSend = "delete"
	s, err := tables.Open(r.ctx, mysql.TableAccess, event.StoreOptions{URL: r.url.String(), Name: r.name, Table: table})
	require.NoError(r, err)
	defer func() { _ = s.Close() }()
	_, err = s.Acquire(r.ctx, nil)
	require.NoError(r, err)
	var events []*event.Event
	for request := (event.Fetch{Limit: 1000, MaxBytes: 1 << 30}); ; {
		got, err := s.Fetch(r.ctx, request)
		require.NoError(r, err)
		for _, e := range got.Events {
			events, request.Busy = append(events, e), append(request.Busy, e.Row)
		}
		if !got.More {
			return events
		}
	}
}

func jsonCorpus(r *rig) []string {
	values := []string{"NULL", "'null'", "'{}'", "'[]'", `'""'`, "'1.0'", `'"00:00:00"'`, `'"<a>"'`,
		`'{"zz": 1, "a": [true, false, null], "<&>": "\\u2028\\u2029\\u0000\\u001f\\u007f\\b\\f\\n\\"/\\\\u003c, : 😀é\\\\", "": {}}'`,
		"'[1e14, 1e15, -1e15, 1234567.5, 1234567890123456.7, 1e-5, 1e-15, 1e-16, -0.0, 1e308, 5e-324, -9223372036854775808]'",
		"JSON_OBJECT('amt', CAST(1.10 AS DECIMAL(5,2)), 'd', 1.0, 'ts', NOW(6), 'b', 18446744073709551615, 'n', NULL)",
		"JSON_ARRAY(1000000000000000.0, -0.000000000000000000010, CAST(0 AS DECIMAL), DATE '2020-02-29', TIME '00:00:00', TIME '-01:02:03.4')",
		"JSON_ARRAY(CAST(REPEAT('a', 57) AS BINARY), CAST(REPEAT('b', 200) AS BINARY), CONCAT('base64:type15:', REPEAT('Q', 100)))",
		"JSON_OBJECT('large', REPEAT('é', 70000), 'n', 70000)", "'" + strings.Repeat(`{"a":[`, 15) + strings.Repeat("]}", 15) + "'",
	}
	random := rand.New(rand.NewPCG(tier.Seed(r), 0))
	for range 20 {
		var numbers []string
		for range 30 {
			numbers = append(numbers, fmt.Sprintf("%.*e", random.IntN(18), random.NormFloat64()*math.Pow10(random.IntN(50)-25)))
		}
		values = append(values, "'["+strings.Join(numbers, ",")+"]'")
	}
	return values
}

func TestDecode_matches_polling(t *testing.T) {
	onBoth(t, func(r *rig) {
		type sample struct {
			key, body string
			values    []string
		}
		text := func(charset, value string) sample {
			return sample{"CHAR(100) CHARACTER SET " + charset, "TEXT CHARACTER SET " + charset, []string{value, "''", "NULL", `' a\\~ '`}}
		}
		uuids := []string{"'0190a1b2-c3d4-7e5f-8a6b-7c8d9e000000'", "'6ccd780c-baba-1026-9564-5b8c65602400'", "'f47ac10b-58cc-4372-a567-0e02b2c3d479'", "'00000000-0000-0000-0000-000000000000'"}
		samples := []sample{
			{"JSON", "JSON", jsonCorpus(r)},
			text("utf8mb4"+r.pick("", " COLLATE utf8mb4_uca1400_ai_ci"), "'😀\\0'"), text("latin1", "X'80819DE9FF'"), text("gbk", "'订单'"), text("utf16", "'😀'"), text("ascii", "'a'"),
			{"BINARY(16)", "BINARY(20)", []string{"X'0190A1B2C3D47E5F8A6B7C8D9E000000'", "''", "X'FF20'"}},
			{"VARBINARY(300)", "LONGBLOB", []string{"X'00FF00'", "''"}},
			{"ENUM('é', 'b''c') CHARACTER SET latin1", "TINYTEXT", []string{"'é'", "'b''c'"}},
			{"BIGINT UNSIGNED", "TEXT", []string{"18446744073709551615", "0"}},
			{"DECIMAL(30,2)", "TEXT", []string{"-0.5", "12345678901234567890", "0"}},
			{r.pick("CHAR(36)", "UUID"), "TEXT", uuids},
		}
		if tier.IsFull() {
			samples = append(samples, text("sjis", "'表ソ'"), text("gb2312", "'订'"), text("cp1251", "'Жук'"), text("ucs2", "'é'"), text("utf32", "'😀'"), text("utf8mb3", "'é'"),
				sample{"MEDIUMINT", "TEXT", []string{"-8388608"}}, sample{"TINYINT UNSIGNED", "TEXT", []string{"255"}})
		}
		table := outbox.MySQL.QuoteIdent("Out `box` 订单")
		r.table.Name, r.table.TimeZone, r.table.Columns.Payload, r.table.Columns.EventID = table, "Asia/Kathmandu", "pay 荷", "aggregateid"
		times := []string{"'2024-03-31 02:59:59.999999'", "NULL", "'2037-01-01'", "'0000-00-00'"}
		headers := []string{`'{"b": "1", "a": "<é>"}'`, "NULL", "'[1]'"}
		r.exec("SET sql_mode = 'STRICT_ALL_TABLES'")
		var l *log
		var p cdc.Position
		var polled []*event.Event
		for n, s := range samples {
			r.exec("DROP TABLE IF EXISTS "+table, fmt.Sprintf("CREATE TABLE %s (y YEAR, b BIT(3), g POINT, s SET('a'), id BIGINT UNSIGNED PRIMARY KEY, aggregatetype %s, "+
				"aggregateid %[2]s, message_key VARCHAR(9), `PAY 荷` %s, headers JSON, created_at %s(6) NULL)", table, s.key, s.body, []string{"DATETIME", "TIMESTAMP"}[n%2]))
			if n == 0 {
				l, p = r.start()
			}
			r.exec("BEGIN")
			for i, v := range s.values {
				r.exec(fmt.Sprintf("INSERT INTO %s VALUES (2020, 1, NULL, 'a', %d, %s, %[3]s, IF(%d = 1, '', NULL), %[3]s, %[5]s, %s)",
					table, 1<<63+uint64(100*n+i), v, i, headers[i%3], times[i%4]))
			}
			r.exec("COMMIT")
			polled = append(polled, r.poll()...)
			if s.key == "UUID" { // the log does not tell it from BINARY(16)
				sameEvents(r, polled[:len(polled)-len(uuids)], r.read(l, p).Changes[:len(polled)-len(uuids)])
				all := r.read(r.open(), p)
				sameEvents(r, polled[len(polled)-len(uuids):], all.Changes[len(polled)-len(uuids):])
				polled, p = nil, all.After
			}
		}
		sameEvents(r, polled, r.read(l, p).Changes)
	})
}

func TestDecode_reads_a_binary_id_as_a_UUID(t *testing.T) {
	onBoth(t, func(r *rig) {
		r.exec("ALTER TABLE outbox MODIFY id BINARY(16)")
		l, p := r.start()
		r.exec("INSERT INTO outbox (id) VALUES (X'0190A1B2C3D47E5F8A6B7C8D9E000000')")
		events, _ := r.snapshot(l)
		sameEvents(r, events, r.expect(l, p, "0190a1b2-c3d4-7e5f-8a6b-7c8d9e000000").Changes)
	})
}

func FuzzAppendJSON(f *testing.F) {
	f.Add(`{"a\\u003c\u003c":[1.5e-07,1000000000000000.0,true,"\"","00:00:00"]}`)
	f.Fuzz(func(t *testing.T, text string) {
		if out := appendJSON(nil, text, nil); json.Valid([]byte(text)) {
			require.True(t, json.Valid(out), "%s", out)
		}
	})
}
