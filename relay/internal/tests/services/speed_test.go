package services

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

const (
	speedKeys    = 1_000
	speedBacklog = 800_000
	speedRounds  = 15
	speedTurn    = 700 * time.Millisecond
)

var pythonWithFastStream = built("venv/bin/python", "command -v python3", `"$OUT/venv/bin/pip" install --quiet 'faststream[kafka]==0.7.8' cramjam==2.15.1`)

// BenchmarkConsumers times a hand-written consumer and the library, without and with batches, on one backlog.
// Run it with -benchtime 1x.
func BenchmarkConsumers(b *testing.B) {
	source := newWorld(b, "", "sqlite")
	source.create()
	source.fillTopic()
	for _, dialect := range []string{"postgres", "mysql"} {
		for _, language := range []string{"python", "async", "django", "spring"} {
			b.Run(dialect+"/"+language, func(b *testing.B) { compareConsumers(b, language, dialect, source.name) })
		}
	}
}

// fillTopic produces records with the relay's headers. Every order has the amount 1.
func (w *world) fillTopic() { w.fill(speedBacklog, func(*kgo.Record, int) {}) }

func (w *world) fill(count int, change func(r *kgo.Record, n int)) {
	client := kafkatest.Client(w.t, w.brokers)
	for sent := 0; sent < count; sent += speedKeys {
		var records []*kgo.Record
		for i := range speedKeys {
			key := fmt.Sprint("k", i)
			r := &kgo.Record{Topic: w.name, Key: []byte(key), Value: fmt.Appendf(nil, `{"order_no":"o%d","customer":%q,"amount":"1"}`, sent+i, key)}
			for name, value := range map[string]string{"event_id": outbox.NewID(), "event_type": "OrderCreated", "aggregate_type": "Order",
				"aggregate_id": key, "content-type": "application/json"} {
				r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
			}
			change(r, sent+i)
			records = append(records, r)
		}
		require.NoError(w.t, client.ProduceSync(w.t.Context(), records...).FirstErr())
	}
}

// compareConsumers lets three processes take short turns, because a machine's speed varies from second to second.
func compareConsumers(b *testing.B, language, dialect, topic string) {
	var all []*process
	for _, name := range []string{"loop", "single", "batch"} {
		w := worldWithoutLedger(b, language, dialect)
		env := []string{"ORDERS_TOPIC=" + topic}
		if name == "batch" {
			env = append(env, "POSTRIDER_BATCH=100")
		}
		all = append(all, w.launchLine(w.contender(b, name == "loop"), env...))
	}
	for _, p := range all {
		p.w.await("the first event", func() bool { return p.w.applied() > 0 })
	}
	for _, p := range all {
		require.NoError(b, p.Cmd.Process.Signal(syscall.SIGSTOP))
	}
	warmUp := 3
	if language == "spring" { // Java compiles meanwhile.
		warmUp = 45
	}
	var loops, singles, batches []float64
	for round := range warmUp + speedRounds {
		if loop, single, batch := all[0].turn(), all[1].turn(), all[2].turn(); round >= warmUp {
			loops, singles, batches = append(loops, loop), append(singles, single/loop), append(batches, batch/loop)
		}
	}
	b.ReportMetric(0, "ns/op")
	for unit, values := range map[string][]float64{"loop-events/s": loops, "single/loop": singles, "batch/loop": batches} {
		slices.Sort(values)
		b.ReportMetric(values[len(values)/2], unit)
	}
	for _, p := range all {
		require.Less(b, p.w.applied(), speedBacklog, "the backlog ended during the measurement")
		require.Equal(b, 1, p.w.count("(SELECT sum(orders) AS n FROM customer_totals) t WHERE n = (SELECT count(*) FROM inbox_events)"))
	}
}

func worldWithoutLedger(b *testing.B, language, dialect string) *world {
	w := newWorld(b, language, dialect)
	w.create()
	w.exec(map[string]string{"postgres": "DROP FUNCTION book CASCADE", "mysql": "DROP TRIGGER book_first; DROP TRIGGER book_next"}[dialect])
	return w
}

// turn lets a stopped consumer run for a while, and returns its events a second.
func (p *process) turn() float64 {
	before, began := p.w.applied(), time.Now()
	require.NoError(p.w.t, p.Cmd.Process.Signal(syscall.SIGCONT))
	time.Sleep(speedTurn)
	require.NoError(p.w.t, p.Cmd.Process.Signal(syscall.SIGSTOP))
	took := time.Since(began)
	return float64(p.w.applied()-before) / took.Seconds()
}

func (w *world) applied() (n int) {
	require.NoError(w.t, w.db.QueryRow("SELECT coalesce(sum(orders), 0) FROM customer_totals").Scan(&n))
	return n
}

// contender returns a command line. Only "async" has more than one thread or task, which is its default.
func (w *world) contender(b *testing.B, isLoop bool) []string {
	switch {
	case w.language == "go":
		return command(b, "go", current)
	case w.language == "spring-peer":
		return command(b, w.language, current)
	case w.language == "spring" && isLoop:
		return append(command(b, "spring", current), "--spring.profiles.active=loop", "--spring.kafka.listener.auto-startup=false")
	case w.language == "spring":
		return append(command(b, "spring", current), "--spring.kafka.listener.concurrency=1")
	case w.language == "django":
		return []string{djangoPython(b), "testdata/python/django_speed.py", map[bool]string{true: "loop", false: "library"}[isLoop]}
	case w.language == "async" && isLoop:
		python(b)
		return []string{pythonWithFastStream(b), "testdata/python/speed.py", "faststream"}
	}
	name := map[string]string{"python": "library", "async": "async"}[w.language]
	if isLoop {
		name = "loop"
	}
	return []string{python(b), "testdata/python/speed.py", name}
}

// BenchmarkWriters times many events in one call, beside the driver's batch insert of the same rows.
func BenchmarkWriters(b *testing.B) {
	for _, dialect := range []string{"postgres", "mysql"} {
		for _, language := range []string{"python", "django", "spring"} {
			for _, events := range []string{"10000", "100000"} {
				b.Run(dialect+"/"+language+"/"+events, func(b *testing.B) { timeWriters(b, newWorld(b, language, dialect), events, "0") })
			}
			if language != "spring" {
				b.Run(dialect+"/"+language+"/lines", func(b *testing.B) { timeWriters(b, newWorld(b, language, dialect), "10000", "50") })
			}
		}
	}
}

func timeWriters(b *testing.B, w *world, events, lines string) {
	w.create()
	var line []string
	if w.language != "spring" {
		line = []string{djangoPython(b), "testdata/python/write_speed.py", w.language}
	} else { // Without its option, each driver would send a statement for every row.
		option := map[string]string{"postgres": "reWriteBatchedInserts", "mysql": "rewriteBatchedStatements"}[w.dialect]
		line = append(command(b, "spring", current), "--spring.profiles.active=write-speed", "--spring.kafka.listener.auto-startup=false",
			"--spring.datasource.hikari.data-source-properties."+option+"=true")
	}
	p := w.launchLine(line, "EVENTS="+events, "LINES="+lines, "_JAVA_OPTIONS=-Xmx1g")
	p.signaled = true // It may end by itself.
	p.awaitLog(`seconds: .*\n`)
	var driver, library float64
	_, result, _ := strings.Cut(p.log(), "seconds: ")
	_, err := fmt.Sscan(result, &driver, &library)
	require.NoError(b, err)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(driver, "driver-s")
	b.ReportMetric(library/driver, "library/driver")
}
