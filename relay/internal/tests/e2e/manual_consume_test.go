package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

const insertOrderEvents = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES "

func TestManual_PlainInsert(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/write/other-languages.md")
	d.exec(p.blocks("sql")[0])
	d.awaitCount("status = 'SENT'", 1)
	p.shows("events list")
}

func TestManual_Scheduling(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/write/scheduling.md")
	schedule, cancel := p.blocks("sql")[0], p.blocks("sql")[1]
	d.exec(schedule)
	p.shows("events list")
	d.exec(cancel)
	require.Zero(t, d.count("true"))
	d.exec(schedule)
	p.shows("events retry")
	d.awaitCount("status = 'SENT'", 1)
}

func TestManual_Catalog(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	page := manualPage{text: checkoutFile(t, "docs/write/catalog.md")}
	released, changed := page.blocks("json")[0], page.blocks("json")[1]
	r.saveFile("schemas/OrderPlaced.json", released)
	d := r.startDev("-c", r.saveFile("postrider.yaml", page.blocks("yaml")[0]))
	p := d.manual("docs/write/catalog.md")
	d.exec(p.blocks("sql")[0])
	d.awaitCount("status = 'DEAD'", 1)
	p.shows("events show")
	p.shows("catalog list")
	r.saveFile("released/OrderPlaced.json", released)
	r.saveFile("schemas/OrderPlaced.json", changed)
	p.shows("catalog check")
}

func TestManual_SensitiveData(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	p := r.manual("docs/write/payloads.md")
	for command := range strings.Lines(p.blocks("sh")[0]) {
		r.ok(strings.Fields(command)[1:]...)
	}
	for _, settings := range p.blocks("yaml") {
		r.ok("config", "validate", "-c", r.saveFile("postrider.yaml", settings))
	}
	d := r.startDev("-c", r.saveFile("postrider.yaml", p.blocks("yaml")[0]))
	d.exec(insertOrderEvents+"('order-42-placed', 'Order', '42', 'OrderPlaced', ?)", p.blocks("json")[0])
	d.awaitCount("status = 'SENT'", 1)
	records := d.recordsIn("Order-events")
	require.Len(t, records, 1)
	keyed := regexp.MustCompile(`"([0-9a-f]{64}|[\w+/]{36})"`) // The hash and the ciphertext depend on the keys.
	require.JSONEq(t, keyed.ReplaceAllString(p.blocks("json")[1], `""`), keyed.ReplaceAllString(string(records[0].Value), `""`))
}

func TestManual_Inbox(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/consume/inbox.md")
	d.createTopic("Order-events", 3, map[string]*string{"retention.ms": new("604800000")})
	for _, block := range []int{0, 0, 1} {
		d.exec(p.blocks("sql")[block])
		require.Equal(t, []string{"order-42-placed"}, d.column("SELECT event_id FROM inbox_events"))
	}
	d.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('inventory', 'order-42-paid'), ('billing', 'order-42-placed')")
	d.exec("UPDATE inbox_events SET processed_at = strftime('%Y-%m-%dT%H:%M:%fZ', 'now', '-31 days')")

	client := kafkatest.Client(t, d.brokers, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for n := range 12 {
		r := &kgo.Record{Topic: "Order-events", Timestamp: time.Now().Add(time.Duration(n-9)*time.Hour - 30*time.Minute)}
		require.NoError(t, client.ProduceSync(t.Context(), r).FirstErr())
	}
	topics, err := d.admin.ListTopics(t.Context(), "Order-events")
	require.NoError(t, err)
	id := topics["Order-events"].ID
	d.exec(fmt.Sprintf("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('inventory', 'position Order-events', '%x:0', 12)", id[:]))
	p.shows("inbox prune")
	p.shows("inbox rewind")
}

func TestManual_DeadLetters(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/consume/dead-letters.md")
	d.createTopic("inventory.dead", 1, map[string]*string{"retention.ms": new("604800000")})
	d.createTopic("inventory.replay", 1, nil)
	d.exec(insertOrderEvents + `('order-42-placed', 'Order', '42', 'OrderPlaced', '{"sku":"TEA"}'), ('order-42-paid', 'Order', '42', 'OrderPaid', '{}')`)
	d.awaitCount("status = 'SENT'", 2)

	var fixed atomic.Bool
	inventory := consumer.New(consumer.Options{
		Group: "inventory", Topics: []string{"Order-events"}, DB: d.db, Dialect: outbox.SQLite, Logger: slog.New(slog.DiscardHandler),
		Kafka: []kgo.Opt{kgo.SeedBrokers(d.brokers), kgo.MetadataMinAge(100 * time.Millisecond)},
		Handler: func(context.Context, *sql.Tx, consumer.Event) error {
			if fixed.Load() {
				return nil
			}
			return consumer.Permanent(errors.New("unknown SKU"))
		},
	})
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, inventory.Run(t.Context())) })
	t.Cleanup(running.Wait)
	awaitRows := func(table string, n int) {
		d.await("rows in "+table, func() bool { return len(d.column("SELECT event_id FROM "+table)) == n })
	}

	awaitRows("inbox_parked", 2)
	p.shows("deadletters list")
	p.shows("deadletters show")
	fixed.Store(true)
	p.shows("deadletters replay")
	awaitRows("inbox_events", 2)
	awaitRows("inbox_parked", 0)

	fixed.Store(false)
	d.exec(insertOrderEvents + `('order-43-placed', 'Order', '43', 'OrderPlaced', '{"sku":"POT"}')`)
	awaitRows("inbox_parked", 1)
	p.shows("inbox blocked")

	d.expire("inventory.dead", 6)
	fixed.Store(true)
	p.shows("inbox release")
	d.await("the replays' offset", func() bool {
		offsets, err := d.admin.FetchOffsets(t.Context(), "inventory")
		return err == nil && offsets["inventory.replay"][0].At > 3
	})
	d.discardLongAgo("inventory", "order-44-placed")
	d.writeDeadLetter("inventory", "order-45-placed")
	p.shows("deadletters trim")
}

func (r *rig) writeDeadLetter(group, id string) (position string) {
	letter := &kgo.Record{Topic: group + ".dead", Key: []byte(id), Headers: []kgo.RecordHeader{{Key: consumer.HeaderGroup, Value: []byte(group)},
		{Key: consumer.HeaderEventID, Value: []byte(id)}, {Key: consumer.HeaderClass, Value: []byte("permanent")}}}
	r.produceRecords(letter)
	return fmt.Sprint(letter.Partition, ":", letter.Offset)
}

func (r *rig) discardLongAgo(group, id string) {
	r.produceRecords(&kgo.Record{Topic: group + ".dead", Headers: []kgo.RecordHeader{{Key: "postrider_dead_action", Value: []byte("discarded")},
		{Key: "postrider_dead_action_of", Value: []byte(r.writeDeadLetter(group, id))}, {Key: "postrider_dead_action_at", Value: []byte("2025-01-01T00:00:00Z")}}})
}

func TestManual_Restores(t *testing.T) {
	t.Parallel()
	d := newRig(t, onSQLite).startDev()
	p := d.manual("docs/consume/restores.md")
	d.createTopic("Order-events", 1, nil)
	d.createTopic("points.dead", 1, nil)
	d.exec("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES ('points', 'position Order-events', '0', 0)")
	d.discardLongAgo("points", "order-42-placed")
	p.shows("inbox resume")
}

func TestManual_TablesHaveTheColumnsShown(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	row := regexp.MustCompile("(?m)^\\| `(\\w+)` \\| (\\S+) \\| (\\S+) \\|")
	definition := regexp.MustCompile(`(?m)^    ([a-z_]+) +([A-Z]+(?:\(\d+\))?)`)
	for dialect, cell := range map[string]int{"postgres": 2, "mysql": 3, "mariadb": 3} {
		schema := r.ok("schema", "print", "--dialect", dialect)
		tables := regexp.MustCompile(`(?s)CREATE TABLE IF NOT EXISTS (outbox_events|inbox_\w+) \((.*?)\n\)`).FindAllStringSubmatch(schema, -1)
		require.NotEmpty(t, tables)
		for _, table := range tables {
			created, shown := map[string]string{}, map[string]string{}
			for _, m := range definition.FindAllStringSubmatch(table[2], -1) {
				created[m[1]] = m[2]
			}
			for _, m := range row.FindAllStringSubmatch(fromManual(t, "reference/tables.md", "(?s)\n\n`"+table[1]+"` (.*?)\n#"), -1) {
				if m[cell] != "none" {
					shown[m[1]] = strings.Trim(m[cell], "`")
				}
			}
			require.NotEmpty(t, created)
			assert.Equal(t, created, shown, "%s on %s", table[1], dialect)
		}
	}
}
