package table

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const inapplicable = "leaves_unknown_and_finished|finds_what_the_old|claim_that_appears" + // these expect rows behind a blocking row, which this store withholds
	"|clears_the_traces|scheduled_event" // these need retry columns

// suiteLayouts are mappings of one table.
var suiteLayouts = []struct {
	name, id, status string
	skip             string
}{
	{"status", "seq", "status", inapplicable},
	// This layout has no claims, and Doubts does not list opaque rows.
	{"null-time", "aggregate_type, event_id", "", inapplicable + "|_claims?_(of|only)|claimed_row|Doubts|go_on_waiting"},
}

func TestStore_Conforms(t *testing.T) {
	t.Parallel()
	for _, server := range servers {
		for _, layout := range suiteLayouts {
			t.Run(server+"_"+layout.name, func(t *testing.T) {
				if server != "sqlite" || layout.status != "" {
					tier.Full(t)
				}
				t.Parallel()
				relaytest.RunStore(t, relaytest.Harness{
					Claims:  tier.Pick([]event.ClaimMode{event.ClaimLanes}, []event.ClaimMode{event.ClaimLanes, event.ClaimSingle}),
					Traits:  relaytest.Traits{OneWriter: server == "sqlite", NullPayload: true, LastErrorMax: maxErrorChars},
					Variant: !tier.IsFull() || server == "sqlite" && tier.Race(), // The detector makes large cases time out.
					Table: func(t *testing.T) relaytest.Table {
						if regexp.MustCompile(layout.skip).MatchString(t.Name()) {
							t.Skip("does not apply to this layout")
						}
						return newSuiteTable(newDatabase(t, server), layout.id, layout.status)
					},
				})
			})
		}
	}
}

type suiteTable struct {
	*database
	s *Store // for its SQL fragments
}

func newSuiteTable(d *database, id, status string) suiteTable {
	d.exec(`CREATE TABLE box (seq {serial}, event_id VARCHAR(200) NOT NULL, aggregate_type VARCHAR(200) NOT NULL, aggregate_id TEXT,
		event_type TEXT, topic TEXT, message_key TEXT, payload {bytes}, headers TEXT, status VARCHAR(20) DEFAULT 'NEW',
		created_at {time} DEFAULT {now}, updated_at {time} DEFAULT {now}, sent_at {time}, k_topic TEXT, k_partition INT, k_offset BIGINT,
		UNIQUE (event_id, aggregate_type))` + d.pick("", " CHARACTER SET utf8mb4", ""))
	return suiteTable{d, d.open(event.Table{OrderBy: "seq", States: event.States{New: "NEW", Sending: "SENDING", Sent: "SENT"}, Columns: event.Columns{
		ID: id, EventID: "event_id", AggregateType: "aggregate_type", AggregateID: "aggregate_id", EventType: "event_type", Topic: "topic",
		MessageKey: "message_key", Payload: "payload", Headers: "headers", Status: status, CreatedAt: "created_at", UpdatedAt: "updated_at",
		SentAt: "sent_at", KafkaTopic: "k_topic", KafkaPartition: "k_partition", KafkaOffset: "k_offset"}})}
}

func (b suiteTable) Open(_ context.Context, o event.StoreOptions) (relaytest.Store, error) {
	afterSend := o.Table.AfterSend
	o.URL, o.Table = b.url, b.s.options.Table
	o.Table.AfterSend = afterSend
	s, err := b.tryOpen(o)
	if err == nil && strings.Contains(b.t.Name(), "Promise") {
		s.layout.(*mapped).passRows = 7 // so that the random histories cross truncated passes
	}
	return s, err
}

type suiteTx struct {
	suiteTable
	tx *sql.Tx
}

func (b suiteTable) Begin(t *testing.T) relaytest.Tx {
	tx, err := b.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	return suiteTx{b, tx}
}

func (x suiteTx) Commit()   { require.NoError(x.t, x.tx.Commit()) }
func (x suiteTx) Rollback() { require.NoError(x.t, x.tx.Rollback()) }

func (x suiteTx) Insert(rows ...relaytest.NewRow) {
	for part := range slices.Chunk(rows, 500) {
		_, err := x.tx.Exec("INSERT INTO box (event_id, aggregate_type, aggregate_id, event_type, topic, headers, message_key, payload) VALUES " +
			db.Join(part, ", ", func(r relaytest.NewRow) string {
				key, payload := "NULL", "'{}'"
				if r.Key != nil {
					key = x.s.sql.Literal(*r.Key)
				}
				if r.Tombstone {
					payload = "NULL"
				} else if r.Payload != nil {
					payload = fmt.Sprintf(x.pick(`'\x%x'`, "x'%x'", "x'%x'"), r.Payload)
				}
				texts := []string{r.EventID, cmp.Or(r.AggregateType, "order"), r.AggregateID, cmp.Or(r.Type, "OrderCreated"), r.Topic, r.Headers}
				return "(" + db.Join(texts, ", ", x.s.sql.Literal) + ", " + key + ", " + payload + ")"
			}))
		require.NoError(x.t, err)
	}
}

func (b suiteTable) Row(t *testing.T, eventID string) (relaytest.Row, bool) {
	out, r := b.read(t, eventID)
	return out, r != nil
}

func (b suiteTable) read(t *testing.T, eventID string) (out relaytest.Row, r *row) {
	s := b.s
	require.NoError(t, s.db.Read(t.Context(), fmt.Sprintf("SELECT c.next_retry_at - %[1]s, %[1]s - %s, c.last_error, k_topic, k_partition, k_offset, %s FROM %s WHERE event_id = %s",
		s.sql.Now(), s.micros("sent_at"), s.selectList(allFields...), s.joined(""), s.sql.Literal(eventID)), func(v [][]byte) error {
		r = s.decode(v[6:])
		out = relaytest.Row{ID: r.Row, State: r.State, RetryCount: r.RetryCount, Payload: r.Payload, LastError: string(v[2]),
			DueIn: time.Duration(integer(v[0])) * time.Microsecond, HasDue: v[0] != nil,
			SentAgo: time.Duration(integer(v[1])) * time.Microsecond, HasSent: v[1] != nil}
		if r.State == event.StateDiscarded {
			out.State = event.StateDead
		}
		if v[5] != nil {
			out.Receipt = &event.Receipt{Topic: string(v[3]), Partition: int32(integer(v[4])), Offset: integer(v[5])}
		}
		return nil
	}))
	return out, r
}

func (b suiteTable) Edit(t *testing.T, eventID string, e relaytest.Edit) {
	s, where := b.s, " WHERE event_id = "+b.s.sql.Literal(eventID)
	if e.Delete {
		b.exec("DELETE FROM box" + where)
		return
	}
	was, r := b.read(t, eventID)
	next := retry{row: r, state: *cmp.Or(e.State, &r.State), attempts: *cmp.Or(e.RetryCount, &r.RetryCount),
		after: *cmp.Or(e.DueIn, &was.DueIn), lastError: *cmp.Or(e.LastError, &was.LastError)}
	if next.state == event.StateDead && strings.HasPrefix(next.lastError, "discarded") {
		next.state = event.StateDiscarded
	}
	status, sentAt, companion := next.state, "NULL", s.deleteRetries([]event.RowID{r.Row})
	switch next.state {
	case event.StateFailed, event.StateDead, event.StateDiscarded:
		status, companion = event.StateNew, s.saveRetries([]retry{next})
	case event.StateSent:
		sentAt = "{now}"
	}
	claimed := s.timeValue("updated_at", fmt.Sprintf("%s - (%d)", s.sql.Now(), cmp.Or(e.ClaimAge, new(time.Duration)).Microseconds()))
	b.exec(companion, fmt.Sprintf("UPDATE box SET status = '%s', sent_at = %s, updated_at = %s%s", status, sentAt, claimed, where))
}
