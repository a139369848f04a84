package services

import (
	"context"
	"crypto/rand"
	"database/sql"
	"net/url"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

const (
	partitions = 4
	// waitLimit is generous, because it only matters when a test fails.
	waitLimit = 2 * time.Minute
)

// world is one test's database, topic, relay and replicas.
type world struct {
	t                 testing.TB
	language, dialect string
	name              string // The database, the outbox, the topic and the group all have this name.
	batched           bool   // The replicas have batches of 100.
	sideBySide        bool   // Those in Python and Spring run four keys of a partition at once, as Go's do anyway.
	server            string // This is the URL of the test's own database server, if it has one.
	proxy             string // The replicas, the relay and the commands reach that server through this host and port.
	pooled            bool   // The proxy is a transaction pooler, so the drivers must keep no prepared statements.
	url               *url.URL
	db                *sql.DB
	brokers           string
	admin             *kadm.Client
	processes         []*process

	written  int
	expected []event
}

func newWorld(t testing.TB, language, dialect string) *world {
	w := &world{t: t, language: language, dialect: dialect, name: "shop_" + strings.ToLower(rand.Text()[:10])}
	w.useBroker(kafkatest.RealBroker(t))
	return w
}

// useBroker sets the broker that the test and later processes ask first.
func (w *world) useBroker(address string) {
	w.brokers, w.admin = address, kafkatest.Admin(w.t, address)
}

// setUp creates the tables and the topic, and returns the running relay. The flags are those of schema apply.
func (w *world) setUp(flags ...string) *process {
	w.create(flags...)
	return w.run(w.postriderCommand("run"))
}

// create is setUp without the relay.
func (w *world) create(flags ...string) {
	w.createDatabase()
	w.postrider(append([]string{"schema", "apply", "--payload=bytes"}, flags...)...) // Some tests write payloads that are not JSON.
	w.execFile("testdata/ledger-" + w.dialect + ".sql")
	kafkatest.CreateTopic(w.t, w.brokers, w.name, partitions, map[string]string{"retention.ms": "-1"}) // Some records are old.
	w.t.Cleanup(func() {
		_, _ = w.admin.DeleteTopics(context.Background(), w.name+".dead", w.name+".replay", w.name+".postrider")
		_, _ = w.admin.DeleteGroup(context.Background(), w.name)
	})
}

func (w *world) postriderCommand(args ...string) *exec.Cmd {
	cmd := exec.Command(postrider(w.t), args...)
	cmd.Env = []string{"POSTRIDER_DATABASE_URL=" + w.proxiedURL().String(), "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + w.brokers,
		"POSTRIDER_OUTBOX_NAME=" + w.name, "POSTRIDER_TOPIC=" + w.name, "POSTRIDER_HTTP_LISTEN=127.0.0.1:0"}
	return cmd
}

// postrider runs a command that must succeed.
func (w *world) postrider(args ...string) string {
	w.t.Helper()
	return w.output(w.postriderCommand(args...))
}

// await polls until done returns true. It fails at once if a process has exited by itself.
func (w *world) await(what string, done func() bool) {
	w.t.Helper()
	limit := time.After(waitLimit)
	for !done() {
		for _, p := range w.processes {
			require.False(w.t, p.crashed(), "%s exited while the test waited for %s", p.Cmd, what)
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-limit:
			w.t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// throughout repeats a check for some time.
func (w *world) throughout(d time.Duration, check func()) {
	w.t.Helper()
	began := time.Now()
	w.await("the end of an observation", func() bool {
		check()
		return time.Since(began) >= d
	})
}

func (w *world) members() (n int, stable bool) {
	groups, err := w.admin.DescribeGroups(w.t.Context(), w.name)
	require.NoError(w.t, err)
	return len(groups[w.name].Members), groups[w.name].State == "Stable"
}

// records returns a topic's committed records, or none if it does not exist.
func (w *world) records(topic string) []*kgo.Record {
	w.t.Helper()
	if ends, err := w.admin.ListEndOffsets(w.t.Context(), topic); err != nil || ends.Error() != nil {
		return nil
	}
	return slices.Concat(kafkatest.CommittedRecords(w.t, w.brokers, topic)...)
}

// committed reports whether the group's offsets are past all of the records.
func (w *world) committed(records ...*kgo.Record) bool {
	w.t.Helper()
	offsets, err := w.admin.FetchOffsets(w.t.Context(), w.name)
	require.NoError(w.t, err)
	return !slices.ContainsFunc(records, func(r *kgo.Record) bool {
		offset, _ := offsets.Lookup(r.Topic, r.Partition)
		return offset.At <= r.Offset
	})
}

func (w *world) awaitPublished() {
	w.t.Helper()
	w.await("the relay", func() bool { return w.count("outbox_events WHERE status <> 'SENT'") == 0 })
}

// drain waits until the group has committed past every event and replay.
func (w *world) drain() {
	w.t.Helper()
	w.awaitPublished()
	records := append(w.records(w.name), w.records(w.name+".replay")...)
	w.await("the group's offsets", func() bool { return w.committed(records...) })
}

// deadLetters returns every dead letter that was written, whether it is open or not.
func (w *world) deadLetters() []*kgo.Record {
	w.t.Helper()
	return slices.DeleteFunc(w.records(w.name+".dead"), func(r *kgo.Record) bool { return header(r, "postrider_dead_action") != "" })
}

// header joins the values of a repeated header, so that a comparison notices them.
func header(r *kgo.Record, name string) string {
	var values []string
	for _, h := range r.Headers {
		if h.Key == name {
			values = append(values, string(h.Value))
		}
	}
	return strings.Join(values, ",")
}
