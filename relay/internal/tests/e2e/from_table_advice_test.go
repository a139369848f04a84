package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// initWarnings returns the warnings of config init for r.table, one on each line.
func (r *rig) initWarnings(args ...string) string {
	result, _ := r.initFromTable("-", r.table, args...)
	return strings.Join(result.Warnings, "\n")
}

// adoptTable generates a configuration for r.table, selects it, and returns the warnings.
func (r *rig) adoptTable(args ...string) string {
	require.NoError(r.t, os.RemoveAll(filepath.Join(r.dir, "postrider.yaml")))
	result, _ := r.initFromTable("postrider.yaml", r.table, args...)
	r.set("config", "postrider.yaml")
	return strings.Join(result.Warnings, "\n")
}

// advised returns the first group of a pattern that the text must match.
func (r *rig) advised(text, pattern string) string {
	r.t.Helper()
	require.Regexp(r.t, pattern, text)
	return regexp.MustCompile(pattern).FindStringSubmatch(text)[1]
}

func (r *rig) recordValues() (values []string) {
	for _, record := range r.records() {
		values = append(values, string(record.Value))
	}
	return values
}

// numberedOutbox creates a table whose row ids are its only ids.
func (r *rig) numberedOutbox(payloadType string) {
	id := map[string]string{onPostgres: "bigserial", onSQLite: "INTEGER"}[r.server]
	if r.table = "outbox"; id == "" {
		id = "bigint AUTO_INCREMENT"
	}
	r.execPortable("CREATE TABLE outbox (id " + id + " PRIMARY KEY, aggregate_id varchar(40), payload " + payloadType +
		", sent_at DATETIME, created_at DATETIME DEFAULT CURRENT_TIMESTAMP)")
}

func TestFromTable_StopsAtLargeObjectsUntilTheyAreConverted(t *testing.T) {
	t.Parallel()
	const payload = `{"n":"longer than the column, 中文"}`
	for _, columnType := range []string{"text", "varchar(12)", "bigint", "oid"} {
		t.Run(columnType, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.numberedOutbox(columnType)
			r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('k', lo_from_bytea(0, '" + payload + "')), ('k', NULL)")
			r.exec("GRANT SELECT ON outbox TO " + r.unprivilegedUser())
			r.largeObjectRemedy("--set=outbox.columns.payload=payload")
			r.exec(r.largeObjectRemedy())
			r.set("database.url", r.url)
			require.NotContains(t, r.adoptTable(), "large object")
			r.drainLog()
			require.Equal(t, []string{payload, ""}, r.recordValues())
		})
	}
}

func (r *rig) largeObjectRemedy(args ...string) string {
	_, stderr, code := r.run(append([]string{"config", "init", "--from-table", r.table}, args...)...)
	require.Equal(r.t, 2, code, stderr)
	return r.advised(stderr, `(?s)owner of the large objects:(.*?)\n +or, `)
}

func TestFromTable_FindsLargeObjectsInPresetsAndOtherColumns(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	const object = `lo_from_bytea(0, '{"a":"b"}')`
	for table, c := range map[string][2]string{
		"outboxevent": {"aggregatetype text, aggregateid text, payload text", "'Order', 'k', " + object},
		"headers":     {"payload text, headers text, sent_at timestamptz", "'{}', " + object},
		"types":       {`payload text, "EventType" text, sent_at timestamptz`, "'{}', " + object},
	} {
		r.table = table
		r.exec(fmt.Sprintf("CREATE TABLE %s (id int PRIMARY KEY, %s); INSERT INTO %[1]s VALUES (1, %[3]s)", table, c[0], c[1]))
		r.exec(r.largeObjectRemedy())
		require.NotRegexp(t, "large object|not published", r.initWarnings("--confirm-pending"))
	}
}

func TestFromTable_AcceptsNumbersThatAreNotAllLargeObjects(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.numberedOutbox("text")
	r.exec("SELECT lo_create(n) FROM generate_series(1, 9) n")
	r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('1', '42'), ('77', '-1'), ('2', '99999999999')")
	require.NotContains(t, r.initWarnings(), "large object")

	r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('1', '7')")
	require.Contains(t, r.initWarnings(), "1 of 4 sampled values of payload")

	r.exec("DELETE FROM outbox WHERE payload <> '7'")
	_, stderr, _ := r.run("config", "init", "--from-table", r.table)
	warnings := r.adoptTable(strings.Fields(strings.ReplaceAll(r.advised(stderr, `real values, add (.*)`), "'", ""))...)
	require.Contains(t, warnings, "1 of 1 sampled values of aggregate_id", "a key can match by chance, so it stops nothing")
	r.drainLog()
	require.Equal(t, []string{"7"}, r.recordValues())
}

func (r *rig) followKeyAdvice() (keys [][]byte) {
	warnings := r.adoptTable()
	r.set(r.advised(warnings, `set (\S+): "coalesce`), r.advised(warnings, `: "(coalesce.*?)"`))
	if strings.Contains(warnings, "outbox.time_zone: UTC") {
		r.set("outbox.time_zone", "UTC")
	}
	require.NotContains(r.t, r.initWarnings(), "empty key")
	r.drainLog()
	for _, record := range r.records() {
		keys = append(keys, record.Key)
	}
	return keys
}

func TestFromTable_AdviceOnEmptyKeysMakesThemKeyless(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.numberedOutbox("text")
		r.exec("INSERT INTO outbox (aggregate_id, payload) VALUES ('', '{}'), ('k', '{}'), (NULL, '{}')")
		require.ElementsMatch(t, [][]byte{nil, []byte("k"), nil}, r.followKeyAdvice())
	})
}

func TestFromTable_AdviceOnEmptyKeysRestoresTheAggregateID(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(2, 2)
		require.NotRegexp(t, "empty key|as duplicates", r.initWarnings())
		r.exec("UPDATE outbox_events SET message_key = '', topic = ''")
		require.ElementsMatch(t, [][]byte{[]byte("k0"), []byte("k1")}, r.followKeyAdvice())
	})
}

const orderStatement = `to record the order, run (.*?); that rewrites the table`

// insertTied writes six events of one key, with falling ids and without a column list.
func (r *rig) insertTied(tail string) (payloads []string) {
	for range 6 {
		r.written++
		payloads = append(payloads, fmt.Sprintf(`{"orderId":"k","n":%d}`, r.written))
		r.execPortable(fmt.Sprintf("INSERT INTO `%s` VALUES ('%d000000-0000-4000-8000-00000000000a', '%s', '2025-03-01 08:00:00', NULL, %s)",
			r.table, 99-r.written, payloads[len(payloads)-1], tail))
	}
	return payloads
}

func TestFromTable_AdviceOnTiesKeepsTheOrderOfNewEvents(t *testing.T) {
	t.Parallel()
	const columns = "payload text, created_at DATETIME NOT NULL, sent_at DATETIME, "
	for name, c := range map[string]struct{ table, columns, tail, always string }{
		"quoted":      {"Order Events", columns + "aggregate_id text, PRIMARY KEY (id)", "'k'", onMySQL},
		"seq_taken":   {"outbox", columns + "seq int, PRIMARY KEY (id)", "0", ""},
		"partitioned": {"Outbox", columns + "aggregate_id text, PRIMARY KEY (id, created_at)", "'k'", onPostgres},
		"preset": {"event_publication", "serialized_event text, publication_date DATETIME, completion_date DATETIME, " +
			"event_type text, PRIMARY KEY (id)", "'OrderPaid'", onPostgres},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{c.always}, func(t *testing.T, r *rig) {
				r.table = c.table
				create := "CREATE TABLE `" + c.table + "` (id char(36), " + c.columns + ")"
				if name == "partitioned" && r.isPostgres() {
					create += " PARTITION BY RANGE (created_at); CREATE TABLE rest PARTITION OF `Outbox` DEFAULT"
				} else if name == "partitioned" && r.server != onSQLite {
					create += " PARTITION BY KEY (id) PARTITIONS 2"
				}
				r.execPortable(create)
				want := r.insertTied(c.tail)
				unconfigured := slices.Clone(r.env)
				warnings, log := r.adoptTable(), r.drainLog()
				if r.server == onSQLite { // The rowid breaks ties.
					require.NotContains(t, warnings+log, "order is unknown")
					require.Equal(t, want, r.recordValues())
					return
				}
				var logged string
				require.NoError(t, json.Unmarshal([]byte(r.advised(log, `"warning":(".*are tied on.*")}`)), &logged))
				statement := r.advised(warnings, orderStatement)
				require.Equal(t, statement, r.advised(logged, orderStatement))
				r.exec(statement)
				require.NotContains(t, r.initWarnings(), "ALTER", "the table needs no second counter")

				if r.isPostgres() { // The service has no privilege on the new sequence.
					r.db.SetMaxOpenConns(1)
					r.execPortable(fmt.Sprintf("GRANT INSERT ON `%s` TO %s; SET ROLE %[2]s", c.table, r.unprivilegedUser()))
				}
				if want = r.insertTied(c.tail); r.isPostgres() {
					r.exec("RESET ROLE")
				}
				r.env = unconfigured
				_, settings := r.initFromTable("-", r.table)
				require.Equal(t, r.advised(warnings, `set outbox.order_by: (\w+)`), settings["order_by"])
				require.NotRegexp(t, "order is unknown|storage order|ALTER", r.adoptTable()+r.drainLog())
				require.Equal(t, want, r.recordValues()[6:])
			})
		})
	}
}

func TestFromTable_WarnsIfANewCounterHasShuffledPendingRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, onMySQL)
	r.table = "outbox"
	r.exec("CREATE TABLE outbox (id char(36) PRIMARY KEY, payload text, created_at DATETIME, sent_at DATETIME, aggregate_id text)")
	want := r.insertTied("id")
	require.NotContains(t, r.initWarnings(), "order is unknown", "a tie between keys does not matter")
	r.exec("UPDATE outbox SET aggregate_id = 'k'")
	r.exec(r.advised(r.initWarnings(), orderStatement))
	r.exec("UPDATE outbox SET created_at = created_at + INTERVAL payload->>'$.n' SECOND")
	r.set("outbox.order_by", r.advised(r.adoptTable(), `storage order.*set outbox.order_by: "(.*?)"`))
	r.drainLog()
	require.Equal(t, want, r.recordValues())
	r.set("outbox.order_by", "seq")
	require.NotContains(t, r.initWarnings(), "storage order", "sent rows do not matter")
}
