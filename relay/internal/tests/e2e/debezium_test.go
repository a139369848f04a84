package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func eachConnector(t *testing.T, f func(t *testing.T, r *rig)) {
	tier.Full(t)
	address(t, "connect")
	t.Parallel()
	for _, server := range []string{onPostgres, onMySQL} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.set("topic", "e2e_${aggregate_type}")
			f(t, r)
		})
	}
}

// routedBy is the aggregate type that selects the rig's topic.
func (r *rig) routedBy() string { return strings.TrimPrefix(r.name, "e2e_") }

func (r *rig) eventRouterTable(payloadType string) {
	id := "char(36)"
	if r.isPostgres() {
		id, payloadType = "uuid", strings.Replace(payloadType, "json", "jsonb", 1)
	}
	r.exec("CREATE TABLE outboxevent (id " + id + ` PRIMARY KEY, aggregatetype varchar(255) NOT NULL,
		aggregateid varchar(255), type varchar(255) NOT NULL, payload ` + payloadType + ")")
	r.set("outbox.preset", "debezium")
}

func eventRouterID(n int) string {
	return fmt.Sprintf("%08x-0000-4000-8000-%012d", uint32(n)*2654435761, n)
}

// eventRouterWrite takes SQL literals. Every second row is deleted in the transaction that inserts it.
func (r *rig) eventRouterWrite(n int, key, payload string) error {
	statements := fmt.Sprintf("INSERT INTO outboxevent VALUES ('%s', '%s', %s, 'Geändert \"%d\"', %s);", eventRouterID(n), r.routedBy(), key, n, payload)
	if n%2 == 1 {
		statements += "DELETE FROM outboxevent WHERE id = '" + eventRouterID(n) + "';"
	}
	_, err := r.db.Exec("BEGIN;" + statements + "COMMIT")
	return err
}

// requireSameAsConnector waits for the connector's n records, then has the relay publish the same events.
func (r *rig) requireSameAsConnector(n int) {
	r.t.Helper()
	r.awaitConnector("the connector's records", func() bool { return len(r.records()) >= n })
	stdout, stderr, code := r.run("compare")
	r.ok("run", "--until-drained")
	var theirs, ours []string
	for _, record := range r.records() {
		if record.Key == nil {
			record.Partition = -1 // arbitrary
		}
		text := fmt.Sprintf("partition %d, key %q (null: %t), value %q (null: %t), headers %q",
			record.Partition, record.Key, record.Key == nil, record.Value, record.Value == nil, record.Headers)
		if record.Timestamp.Year() == 2024 { // from a column
			text += fmt.Sprint(", timestamp ", record.Timestamp.UnixMilli())
		}
		if record.Attrs.IsTransactional() {
			ours = append(ours, text)
		} else {
			theirs = append(theirs, text)
		}
	}
	slices.Sort(theirs)
	slices.Sort(ours)
	require.Len(r.t, theirs, n)
	require.Equal(r.t, strings.Join(theirs, "\n"), strings.Join(ours, "\n"))
	require.Contains(r.t, stdout, fmt.Sprint(n, " identical, 0 different, 0 not found"), stderr)
	require.Zero(r.t, code)
}

func TestDebeziumConnectorForTheOwnTable(t *testing.T) {
	eachConnector(t, func(_ *testing.T, r *rig) {
		r.ok("schema", "apply", "--payload=bytes")
		r.set("record.profile", "debezium")
		r.set("record.headers.add", `[{name: eventType, value: "${event_type}"}]`)
		r.startConnector(nil)
		payloads := []string{`'{"n": 1}'`, "NULL", "''", "' '", "'订单'", "x'00ff80'"}
		if r.isPostgres() {
			payloads[5] = `'\x00ff80'`
		}
		for i, payload := range payloads {
			r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
				VALUES ('e%d', '%s', 'ключ-%[1]d', 'Paid', %[3]s)`, i, r.routedBy(), payload))
		}
		r.requireSameAsConnector(len(payloads))
	})
}

func TestDebeziumRecordsMatchTheEventRouter(t *testing.T) {
	t.Parallel()
	for column, payloads := range map[string][]string{
		"json": {`'{"n":1,  "a": [true, null, 1.5, "订单 <&> 😀"], "big": 9007199254740993}'`, "NULL", "'{}'", "'null'", `'""'`,
			`'[19.90, 100.0, -0.25, 12345678.5]'`, `'["a/b\\n\\t\\u001f"]'`, `'[1e20, 0.0001, 1e-9, 1e7, -2.5e15]'`},
		"text": {`'{"n":  1}'`, "NULL", "''", "' \t\n'", "'\u00a0'"},
	} {
		t.Run(column, func(t *testing.T) {
			eachConnector(t, func(t *testing.T, r *rig) {
				r.eventRouterTable(column)
				r.startConnector(map[string]string{
					"transforms.outbox.table.fields.additional.placement": "type:header:eventType,aggregatetype:header,id:header:eventId",
					"transforms.outbox.route.tombstone.on.empty.payload":  fmt.Sprint(column == "text"),
				})
				r.adoptConnector()
				n := 0
				for _, key := range []string{"'a'", "'order-17'", "'ключ'", "'42'", "''", "NULL"} {
					for _, payload := range payloads {
						n++
						require.NoError(t, r.eventRouterWrite(n, key, payload))
					}
				}
				r.requireSameAsConnector(n)
			})
		})
	}
}

// connectorOffset is a log position in the form of GET /connectors/NAME/offsets.
type connectorOffset struct {
	File     string
	LSN, Pos int64
}

func (r *rig) logEndAsOffset() (o connectorOffset) {
	if r.isPostgres() {
		require.NoError(r.t, r.db.QueryRow("SELECT (pg_current_wal_lsn() - '0/0')::bigint").Scan(&o.LSN))
	} else {
		require.NoError(r.t, r.db.QueryRow("SHOW BINARY LOG STATUS").Scan(&o.File, &o.Pos, new(any), new(any), new(any)))
	}
	return o
}

func (r *rig) connectorPassed(mark connectorOffset) bool {
	var reply struct {
		Offsets []struct{ Offset connectorOffset }
	}
	require.NoError(r.t, json.Unmarshal([]byte(r.connect("GET", "/offsets", nil)), &reply))
	if len(reply.Offsets) == 0 {
		return false
	}
	o := reply.Offsets[0].Offset
	return o.LSN > mark.LSN || o.File > mark.File || o.File == mark.File && o.Pos > mark.Pos
}

// This follows docs/migrate/debezium.md step by step, starting with a connector that lags.
func TestDebeziumCutoverUnderWrites(t *testing.T) {
	eachConnector(t, func(t *testing.T, r *rig) {
		r.eventRouterTable("json")
		r.startConnector(nil)

		var written atomic.Int64
		var writer errgroup.Group
		want := map[string][]string{}
		writing, stopWriting := context.WithCancel(t.Context())
		defer stopWriting()
		writer.Go(func() error {
			for pace := time.Tick(20 * time.Millisecond); writing.Err() == nil; <-pace {
				n := int(written.Load()) + 1
				key := fmt.Sprint("k", n%5)
				if err := r.eventRouterWrite(n, "'"+key+"'", "'{}'"); err != nil {
					return err
				}
				want[key] = append(want[key], eventRouterID(n))
				written.Add(1)
			}
			return nil
		})
		moreWrites := func() int {
			n := written.Load() + 20
			r.await("more writes", func() bool { return written.Load() >= n })
			return int(n)
		}
		r.awaitConnector("the first record", func() bool { return len(r.records()) > 0 })
		r.connect("PUT", "/pause", nil)
		before := moreWrites()

		r.adoptConnector()
		mark := r.logEndAsOffset()
		r.connect("PUT", "/resume", nil)
		r.awaitConnector("the connector to pass the relay's position", func() bool { return r.connectorPassed(mark) })
		r.stopConnector()
		after := moreWrites()
		relay := r.start("run")
		r.await("the relay to catch up", func() bool {
			return slices.ContainsFunc(r.records(), func(record *kgo.Record) bool { return header(record, "id") == eventRouterID(after) })
		})
		moreWrites()
		stopWriting()
		require.NoError(t, writer.Wait())
		require.Zero(t, relay.stop())
		r.ok("run", "--until-drained")

		got, copies := map[string][]string{}, map[string]int{}
		for _, record := range r.records() {
			id := header(record, "id")
			if copies[id]++; copies[id] == 1 {
				got[string(record.Key)] = append(got[string(record.Key)], id)
			}
		}
		require.Equal(t, want, got, "first copies are complete and in order")
		for n := 1; n <= int(written.Load()); n++ {
			limit := 1
			if before < n && n < after {
				limit = 2
			}
			require.LessOrEqual(t, copies[eventRouterID(n)], limit, "copies of event %d", n)
		}
	})
}
