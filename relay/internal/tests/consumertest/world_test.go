package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/leak"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
	"github.com/postrider/postrider/schema"
)

func TestMain(m *testing.M) {
	health.MinStall = 1500 * time.Millisecond
	goleak.VerifyTestMain(m, leak.IgnoreFakeBroker())
}

// world is a Kafka with one topic and a database with the inbox and a table of effects.
type world struct {
	t       testing.TB
	seed    string
	cluster *kfake.Cluster // nil on a real broker
	topic   string
	group   string
	db      *sql.DB
	dialect outbox.Dialect
	dsn     string
	client  *kgo.Client // the test's own
	admin   *kadm.Client

	log bytesLog
}

// effectsTable has one row for each time an event changed something, in the order in which it did.
// Nothing in it keeps an event from counting twice.
func effectsTable(d outbox.Dialect) string {
	n := "INTEGER PRIMARY KEY"
	switch d {
	case outbox.Postgres:
		n = "BIGSERIAL PRIMARY KEY"
	case outbox.MySQL, outbox.MariaDB:
		n = "BIGINT PRIMARY KEY AUTO_INCREMENT"
	}
	return "CREATE TABLE effects (n " + n + ", event_id VARCHAR(200) NOT NULL, record_key VARCHAR(200) NOT NULL, value VARCHAR(200) NOT NULL)"
}

// small is an in-process Kafka and a SQLite file. Handlers that run side by side wait for its one writer.
func small(t testing.TB, partitions int32, opts ...kfake.Opt) *world {
	t.Helper()
	w := &world{t: t, dialect: outbox.SQLite}
	w.fakeKafka(partitions, opts...)
	w.dsn = "file:" + filepath.Join(t.TempDir(), "service.db") +
		"?_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(OFF)&_txlock=immediate"
	var err error
	w.db, err = sql.Open("sqlite", w.dsn)
	require.NoError(t, err)
	w.prepare()
	return w
}

// mixed is an in-process Kafka and a real database.
func mixed(t testing.TB, s server, partitions int32, opts ...kfake.Opt) *world {
	t.Helper()
	w := &world{t: t, dialect: s.dialect}
	w.db, w.dsn = s.open(t)
	w.fakeKafka(partitions, opts...)
	w.prepare()
	return w
}

// whole is a real Kafka and a real database.
func whole(t testing.TB, s server, partitions int32) *world {
	t.Helper()
	w := &world{t: t, dialect: s.dialect, seed: os.Getenv("POSTRIDER_TEST_KAFKA")}
	if w.seed == "" {
		require.NotEqual(t, "true", os.Getenv("CI"), "POSTRIDER_TEST_KAFKA is not set, and CI must not skip")
		t.Skip("set POSTRIDER_TEST_KAFKA to a broker's host:port (dev/servers up)")
	}
	w.db, w.dsn = s.open(t)
	id := outbox.NewID()[24:]
	w.topic, w.group = "consumertest."+id, "consumertest."+id
	w.prepare()
	topics := []string{w.topic, w.group + ".dead", w.group + ".replay", w.group + ".retry.1"}
	for i, topic := range topics {
		n := partitions
		if i > 0 {
			n = 1
		}
		testtopic.Create(t, w.admin, topic, n, nil)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, _ = w.admin.DeleteTopics(ctx, topics...)
		_, _ = w.admin.DeleteGroups(ctx, w.group)
	})
	return w
}

// fakeKafka starts an in-process Kafka with the topic and the group's dead letters. Its groups allow the
// short session timeouts of tests.
func (w *world) fakeKafka(partitions int32, opts ...kfake.Opt) {
	w.t.Helper()
	w.topic, w.group = "orders", "g"
	cluster, err := kfake.NewCluster(append([]kfake.Opt{
		kfake.NumBrokers(1), kfake.SeedTopics(partitions, w.topic), kfake.SeedTopics(1, w.group+".dead"),
		kfake.BrokerConfigs(map[string]string{"group.min.session.timeout.ms": "100"}),
	}, opts...)...)
	require.NoError(w.t, err)
	w.t.Cleanup(cluster.Close)
	w.cluster, w.seed = cluster, cluster.ListenAddrs()[0]
}

// prepare makes the tables and the test's client.
func (w *world) prepare() {
	w.t.Helper()
	w.t.Cleanup(func() { _ = w.db.Close() })
	_, err := schema.Apply(w.t.Context(), w.db, w.dialect, schema.Inbox)
	require.NoError(w.t, err)
	_, err = w.db.Exec(effectsTable(w.dialect))
	require.NoError(w.t, err)
	w.client = w.newClient()
	w.admin = kadm.NewClient(w.client)
}

func (w *world) newClient(opts ...kgo.Opt) *kgo.Client {
	w.t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(w.seed), kgo.DisableClientMetrics(), kgo.ProducerLinger(0), kgo.MetadataMinAge(50 * time.Millisecond),
		kgo.UnknownTopicRetries(-1), // a real broker knows a topic that was just made a moment later
		kgo.RecordPartitioner(kgo.BasicConsistentPartitioner(func(string) func(*kgo.Record, int) int {
			return func(r *kgo.Record, n int) int { return int(r.Partition) % n }
		})),
	}, opts...)...)
	require.NoError(w.t, err)
	w.t.Cleanup(client.Close)
	return client
}

// event is a record of the topic with an id.
func (w *world) event(partition int32, id, key, value string) *kgo.Record {
	return &kgo.Record{
		Topic: w.topic, Partition: partition, Key: []byte(key), Value: []byte(value),
		Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}, {Key: "event_type", Value: []byte("Changed")}},
	}
}

// events are n events of one partition, their keys by turns.
func (w *world) events(partition int32, from, n int, keys ...string) []*kgo.Record {
	records := make([]*kgo.Record, n)
	for i := range records {
		number := from + i
		records[i] = w.event(partition, fmt.Sprintf("e-%d-%d", partition, number), keys[i%len(keys)], strconv.Itoa(number))
	}
	return records
}

func (w *world) produce(records ...*kgo.Record) {
	w.t.Helper()
	require.NoError(w.t, w.client.ProduceSync(w.t.Context(), records...).FirstErr())
}

// apply is the handler of most tests: it notes the effect.
func (w *world) apply(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
	query := "INSERT INTO effects (event_id, record_key, value) VALUES (?, ?, ?)"
	if w.dialect == outbox.Postgres {
		query = "INSERT INTO effects (event_id, record_key, value) VALUES ($1, $2, $3)"
	}
	_, err := tx.ExecContext(ctx, query, e.ID, string(e.Key), string(e.Payload))
	return err
}

// options are quick: short waits, a short commit interval.
func (w *world) options(change func(o *consumer.Options)) consumer.Options {
	o := consumer.Options{
		Group: w.group, Topics: []string{w.topic}, DB: w.db, Dialect: w.dialect, Handler: w.apply,
		Kafka: []kgo.Opt{
			kgo.SeedBrokers(w.seed), kgo.DisableClientMetrics(), kgo.MetadataMinAge(50 * time.Millisecond),
			kgo.MetadataMaxAge(200 * time.Millisecond), kgo.FetchMaxWait(100 * time.Millisecond),
			kgo.HeartbeatInterval(100 * time.Millisecond),
		},
		Retry:          consumer.Retry{Initial: 5 * time.Millisecond, Max: 50 * time.Millisecond},
		CommitInterval: 20 * time.Millisecond,
		Logger:         slog.New(slog.NewTextHandler(io.MultiWriter(&w.log, testLog{w.t}), nil)),
	}
	if change != nil {
		change(&o)
	}
	return o
}

// running is a consumer at work.
type running struct {
	*consumer.Consumer
	t    testing.TB
	stop context.CancelFunc
	done chan struct{}
	err  error
}

// start runs a consumer until the test ends or stops it.
func (w *world) start(change func(o *consumer.Options)) *running {
	w.t.Helper()
	return w.run(consumer.New(w.options(change)))
}

func (w *world) run(c *consumer.Consumer) *running {
	ctx, stop := context.WithCancel(context.Background())
	r := &running{Consumer: c, t: w.t, stop: stop, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		r.err = r.Run(ctx)
	}()
	w.t.Cleanup(func() { r.end() })
	return r
}

// end stops the consumer in good order and returns Run's error.
func (r *running) end() error {
	r.stop()
	select {
	case <-r.done:
	case <-time.After(30 * time.Second):
		r.t.Error("the consumer does not stop")
	}
	return r.err
}

// effects are the values that took effect, in order, of one key or of all ("").
func (w *world) effects(key string) []string {
	w.t.Helper()
	query, args := "SELECT value FROM effects ORDER BY n", []any{}
	if key != "" {
		query, args = "SELECT value FROM effects WHERE record_key = "+w.param()+" ORDER BY n", []any{key}
	}
	rows, err := w.db.Query(query, args...)
	require.NoError(w.t, err)
	defer rows.Close()
	var values []string
	for rows.Next() {
		var v string
		require.NoError(w.t, rows.Scan(&v))
		values = append(values, v)
	}
	require.NoError(w.t, rows.Err())
	return values
}

func (w *world) param() string {
	if w.dialect == outbox.Postgres {
		return "$1"
	}
	return "?"
}

// committed is the group's offset of a partition, -1 when there is none.
func (w *world) committed(topic string, partition int32) int64 {
	w.t.Helper()
	offsets, err := w.admin.FetchOffsets(w.t.Context(), w.group)
	if errors.Is(err, kerr.GroupIDNotFound) {
		return -1
	}
	require.NoError(w.t, err)
	o, found := offsets.Lookup(topic, partition)
	if !found {
		return -1
	}
	return o.At
}

// await waits until something is so.
func (w *world) await(what string, so func() bool) {
	w.t.Helper()
	for limit := time.Now().Add(2 * time.Minute); !so(); time.Sleep(5 * time.Millisecond) {
		require.True(w.t, time.Now().Before(limit), "in vain: %s", what)
	}
}

// read returns all records of a topic, by partition and offset.
func (w *world) read(topic string) []*kgo.Record {
	w.t.Helper()
	ends, err := w.admin.ListCommittedOffsets(w.t.Context(), topic)
	require.NoError(w.t, err)
	left, starts := 0, map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		if o.Offset > 0 {
			left++
			starts[o.Partition] = kgo.NewOffset().AtStart()
		}
	})
	if left == 0 {
		return nil
	}
	client := w.newClient(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: starts}), kgo.KeepControlRecords(),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer client.Close()
	var records []*kgo.Record
	for left > 0 {
		fetches := client.PollFetches(w.t.Context())
		require.NoError(w.t, fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if end, _ := ends.Lookup(topic, r.Partition); r.Offset == end.Offset-1 {
				left--
			}
		})
	}
	return records
}

// header is a record's header, "" when it has none.
func header(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// bytesLog keeps what was logged.
type bytesLog struct {
	mu  sync.Mutex
	all []byte
}

func (l *bytesLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, p...)
	return len(p), nil
}

func (l *bytesLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.all)
}

// testLog writes to the test's log when POSTRIDER_TEST_VERBOSE is set.
type testLog struct{ t testing.TB }

func (l testLog) Write(p []byte) (int, error) {
	if os.Getenv("POSTRIDER_TEST_VERBOSE") != "" {
		fmt.Fprintf(os.Stderr, "%s: %s", l.t.Name(), p)
	}
	return len(p), nil
}

// count runs a query that returns one number.
func (w *world) count(query string) (n int) {
	w.t.Helper()
	require.NoError(w.t, w.db.QueryRow(query).Scan(&n))
	return n
}

// rewind sets the group's offset while nobody is in it.
func (w *world) rewind(topic string, partition int32, offset int64) {
	w.t.Helper()
	offsets := kadm.Offsets{}
	offsets.AddOffset(topic, partition, offset, -1)
	answers, err := w.admin.CommitOffsets(w.t.Context(), w.group, offsets)
	require.NoError(w.t, err)
	require.NoError(w.t, answers.Error())
}
