package e2e

import (
	"encoding/json"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// sampleTrips run in the wide tier. Together they have every table, database, mode, profile, envelope and path.
var sampleTrips = []string{
	"own,postgres,poll,postrider,none,avro,avro,encrypt,single,now,repair",
	"own,mysql,log-only,debezium,json,raw,raw,redact,list,scheduled,redirect",
	"status,sqlite,poll,postrider,eventuate,json,json:fields,encrypt,list,now,dead-letter",
	"uuid,mariadb,poll,cloudevents-binary,none,string,json-schema,encrypt,single,now,retry",
	"status,postgres,tail,cloudevents-structured,none,json-schema,raw,clear,single,now,replay",
	"uuid,sqlite,poll,debezium,none,connect-avro,connect-avro:expand,encrypt,single,now,first",
}

func TestRoundTrip_TheReaderGetsWhatWasWritten(t *testing.T) {
	t.Parallel()
	var cases []tripCase
	for _, sample := range sampleTrips {
		cases = append(cases, tripCase(strings.Split(sample, ",")))
	}
	if tier.IsFull() {
		cases = append(cases, pairwiseTrips(tier.Seed(t))...)
	}
	for _, c := range cases {
		t.Run(c.String(), func(t *testing.T) {
			t.Parallel()
			r := newTrip(t, c)
			if setting := c.refusal(); setting != "" {
				require.Contains(t, r.refusal(2, "run", "--until-drained"), setting)
				return
			}
			r.command("schema", "apply")
			if c[tripMode] == "log-only" {
				r.drain() // The events then come from the log instead of a snapshot.
			}
			tripPaths[c[tripPath]](r)
			r.readIndependently()
			r.readWithTypedHandlers()
		})
	}
}

// tripPaths each write the events and bring them to the trip's topic.
var tripPaths = map[string]func(*trip){
	"first": func(r *trip) {
		r.send()
		r.verify()
	},
	"retry": func(r *trip) {
		r.sendAndFail()
		r.retry()
	},
	"redirect": func(r *trip) {
		r.sendAndFail()
		r.topic += "-other"
		r.createTopic(r.topic, 1, nil)
		r.registerSchemas()
		r.retry("--to-topic", r.topic)
		require.Empty(r.t, r.records(), "the topic that was routed to first")
	},
	"replay": func(r *trip) {
		r.send()
		r.command("events", "replay", "--yes", r.events[0].ID, r.events[1].ID, r.events[2].ID)
		r.drain()
		r.copies++
		r.verify()
	},
	"dead-letter": (*trip).replayDeadLetters,
	"repair": func(r *trip) {
		r.send()
		_, err := r.admin.DeleteTopic(r.t.Context(), r.topic)
		require.NoError(r.t, err)
		r.await("the topic to disappear", func() bool {
			topics, err := r.admin.ListTopics(r.t.Context(), r.topic)
			return err == nil && !topics.Has(r.topic)
		})
		r.createTopic(r.topic, 3, nil)
		require.Contains(r.t, r.refusal(3, append(r.selector, "verify", "--repair", "--yes")...), "3 missing")
		r.drain()
		r.verify()
	},
}

// tripOrder is the payload of all three event types. Only OrderCancelled has a reason, so the other two look alike.
type tripOrder struct {
	OrderID  string  `json:"orderId"`
	Cents    int64   `json:"cents"`
	Weight   float64 `json:"weight"`
	Note     string  `json:"note"`
	Card     string  `json:"card"`
	Password string  `json:"password,omitempty"`
	Reason   string  `json:"reason,omitempty"`
}

var tripTypes = []string{"OrderCreated", "OrderPaid", "OrderCancelled"}

// trip is one case on its way from the writer to the readers.
type trip struct {
	*rig
	choice   tripCase
	registry *sr.Client
	keys     *protect.EncryptionKeys
	writer   outbox.Options
	selector []string // the flag that selects the outbox from a list

	events []outbox.Event
	want   map[string]tripOrder // by event id, after the rules and decryption
	topic  string               // where the events must arrive
	copies int                  // of each event
}

func newTrip(t *testing.T, c tripCase) *trip {
	r := &trip{rig: newRig(t, c[tripDatabase]), choice: c, want: map[string]tripOrder{}, copies: 1}
	r.topic, r.registry = r.name, r.anyRegistry()
	r.registerSchemas()
	r.set("relay.lanes", "2")
	format, option, _ := strings.Cut(c[tripValue], ":")
	settings := append(r.createTable(), "record.profile: "+c[tripProfile], "record.envelope: "+c[tripEnvelope],
		"record.key.format: "+c[tripKey], "record.value.format: "+format)
	for _, choice := range []string{option, c[tripProfile], c[tripRules], c[tripMode]} {
		if setting := tripSettings[choice]; setting != "" {
			settings = append(settings, setting)
		}
	}
	if c[tripMode] != "poll" && r.server != onSQLite {
		r.dropSlotsAtEnd()
	}
	if c[tripRules] == "encrypt" {
		r.ok("keys", "create", "keys.json")
		var err error
		r.keys, err = protect.LoadEncryptionKeys(filepath.Join(r.dir, "keys.json"))
		require.NoError(t, err)
	}
	file := "{" + strings.Join(settings, ", ") + "}"
	if c[tripOutboxes] == "list" { // The neighbour comes first and has none of the settings.
		neighbour := newRig(t, onSQLite)
		neighbour.ownTable()
		file = "outboxes: [" + neighbour.entry() + ", " + r.entry(settings...) + "]"
		r.selector = []string{"--outbox=" + r.name}
	}
	require.NoError(t, os.WriteFile(filepath.Join(r.dir, "trip.yaml"), []byte(file), 0o600))
	r.set("config", "trip.yaml")
	return r
}

// tripSettings are what some choices add to the configuration.
var tripSettings = map[string]string{
	"fields":   "record.value.fields: [{name: aggregate, column: aggregate_type}]",
	"expand":   "record.value.payload: expand",
	"debezium": `record.headers.add: [{name: eventType, value: "${event_type}"}]`,
	"redact":   `protect.rules: [{event_type: "*", mask: [card], drop: [password]}]`,
	"encrypt":  `protect.encryption_key_file: keys.json, protect.rules: [{event_type: "*", encrypt: [card], drop: [password]}]`,
	"tail":     "relay.source: tail",
	"log-only": "relay.source: tail, relay.after_send: leave, relay.snapshot: initial",
}

// createTable creates a table that is not Postrider's own, and returns its mapping.
func (r *trip) createTable() (settings []string) {
	serial, document, now := "SERIAL", r.forServer("JSONB|JSON", ""), "CURRENT_TIMESTAMP(6)"
	if r.server == onSQLite {
		serial, document, now = "INTEGER", "TEXT", "CURRENT_TIMESTAMP"
	}
	columns := outbox.Columns{Topic: outbox.Omit, MessageKey: outbox.Omit, NextRetryAt: "next_retry_at"}
	mapped := "id aggregate_type aggregate_id event_type payload headers next_retry_at created_at"
	var definitions string
	switch r.choice[tripTable] {
	case "own":
		return nil
	case "status":
		definitions = "id " + serial + " PRIMARY KEY, event_id VARCHAR(36), payload TEXT, status VARCHAR(9) DEFAULT 'waiting'"
		mapped += " event_id status"
		settings = []string{"outbox.states: {new: waiting, sent: done, dead: broken}"}
		r.writer = outbox.Options{Columns: columns, PayloadType: outbox.Text, HeadersType: outbox.Text}
	case "uuid":
		definitions = "id VARCHAR(36) PRIMARY KEY, payload " + document + ", sent_at TIMESTAMP(6) NULL"
		mapped += " sent_at"
		settings = []string{"outbox.order_by: created_at"}
		columns.EventID = "id"
		r.writer = outbox.Options{Columns: columns, PayloadType: outbox.JSON, HeadersType: outbox.Text}
	}
	const unicode = " CHARACTER SET utf8mb4" // It is not the default of every build.
	r.exec("CREATE TABLE outbox_events (" + definitions + ", aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, " +
		"headers TEXT, next_retry_at TIMESTAMP(6) NULL, created_at TIMESTAMP(6) NOT NULL DEFAULT " + now + ")" +
		map[string]string{onMySQL: unicode, onMariaDB: unicode}[r.server])
	for column := range strings.FieldsSeq(mapped) {
		settings = append(settings, "outbox.columns."+column+": "+column)
	}
	return append(settings, "outbox.preset: none", "outbox.table: outbox_events")
}

func (r *trip) command(args ...string) string {
	r.t.Helper()
	return r.refusal(0, append(args, r.selector...)...)
}

func (r *trip) drain() {
	r.t.Helper()
	require.NotContains(r.t, r.drainLog(), "SECRET")
}

func (r *trip) verify() {
	r.t.Helper()
	require.Contains(r.t, r.command("verify"), "3 checked, 0 missing, 0 duplicated, 0 altered")
}

// send writes one event of each type in one transaction, and runs the relay until it has tried them.
func (r *trip) send() {
	random := rand.New(rand.NewPCG(tier.Seed(r.t), uint64(crc32.ChecksumIEEE([]byte(r.choice.String())))))
	var due time.Time
	if r.choice[tripSchedule] == "scheduled" {
		due = time.Now().Add(2 * time.Second)
	}
	for i, eventType := range tripTypes {
		order := tripOrder{OrderID: fmt.Sprint(`订单 "`, i), Cents: random.Int64() | 1<<53 | 1, Weight: float64(random.IntN(99)) + 0.1,
			Note: "é😀\"\\\n<&>", Card: "SECRET card", Password: "SECRET password"}
		for range 1500 { // Compression must not bring the record under the limit that sendAndFail sets.
			order.Note += string(rune('一' + random.IntN(20000)))
		}
		if eventType == "OrderCancelled" {
			order.Reason = "fraud"
		}
		payload, err := json.Marshal(order)
		require.NoError(r.t, err)
		r.events = append(r.events, outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: order.OrderID,
			Type: eventType, Payload: payload, Headers: map[string]string{"tenant": "é"}, NotBefore: due})
		switch r.choice[tripRules] {
		case "redact":
			order.Card, order.Password = "***", ""
		case "encrypt":
			order.Password = ""
		}
		r.want[r.events[i].ID] = order
	}
	tx, err := r.db.Begin()
	require.NoError(r.t, err)
	defer tx.Rollback()
	require.NoError(r.t, outbox.New(dialectOfRig(r.rig), r.writer).Write(r.t.Context(), tx, r.events...))
	require.NoError(r.t, tx.Commit())
	r.drain()
	if !due.IsZero() {
		r.await("the due time", func() bool { return time.Since(due) > time.Second }) // The writer rounds it up.
		r.drain()
	}
}

// sendAndFail leaves all events DEAD, and then removes the cause.
func (r *trip) sendAndFail() {
	r.limitRecords("2000")
	r.send()
	require.Len(r.t, r.listedIDs("DEAD", append(r.selector, "--error=TOO_LARGE")...), len(r.events))
	r.limitRecords("1000000")
}

func (r *trip) retry(flags ...string) {
	r.command(append([]string{"events", "retry", "--status=DEAD", "--yes"}, flags...)...)
	r.drain()
	r.verify()
}

// replayDeadLetters follows the advice of a refusal. It names no outbox, as the command needs none.
func (r *trip) replayDeadLetters() {
	dead := r.name + ".failed"
	r.createTopic(dead, 1, nil)
	r.set("relay.retry.dead_letter_topic", dead)
	r.sendAndFail()
	letters := r.recordsIn(dead)
	require.Len(r.t, letters, len(r.events))
	for _, letter := range letters {
		require.Equal(r.t, r.choice[tripRules] == "clear", strings.Contains(string(letter.Value), "SECRET"))
	}
	if _, stderr, code := r.run("deadletters", "replay", "--topic", dead, "--all", "--to-origin", "--yes"); code != 0 {
		require.Contains(r.t, stderr, "events retry")
		require.Empty(r.t, r.records())
		r.retry()
	}
}
