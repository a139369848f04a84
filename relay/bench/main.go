// Command bench measures the relay beside what it could be at best and what it replaces, in one run on
// one real database and one real Kafka, so that the ratios hold on any machine:
//
//	row-at-a-time   a typical hand-written poller on its own table: claim some, send one, wait, mark one
//	ceiling         raw driver and raw producer: read, produce, mark in sets; no rule, no order, no failure
//	single          postrider with claim: single, at least once
//	at-least-once   postrider with claim: lanes
//	exactly-once    postrider with claim: lanes, in Kafka's transactions
//	debezium        Kafka Connect with Debezium's outbox event router, tuned
//
// It owns the measuring and nothing that ships. docs/internals/benchmarks.md tells what each measure is.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"syscall"
	"time"
)

// baseline names the row-at-a-time poller and consumer in the output.
const baseline = "row-at-a-time"

type settings struct {
	registry string
	database string // URL
	kafka    string // host:port
	connect  string // URL of a Kafka Connect worker with Debezium; empty: none
	before   string // protect: an earlier relay binary
	events   int
	size     int // payload bytes
	keys     int
	article  int // events of the article's relay at each place: it is slow
	rounds   int
	rate     int // transactions a second, for latency
	seconds  int
	backlog  int    // events of the largest backlog, for flat
	kept     int    // sent rows below, for flat
	batch    int    // inbox: events a transaction
	handlers int    // inbox: side by side
	rates    string // tail-latency: comma-separated
	tenants  string // tenants: comma-separated
	topic    string
	only     string
	delivery string
	profile  string
	consumer string        // sizing: a shell command
	env      []string      // further settings of a tailing contender
	away     time.Duration // to the database and back

	shapes string // tail-drain: comma-separated
	shape  shape  // It is the current one.

	cluster            bool     // See useCluster.
	brokers            []string // The addresses whose processes count as the brokers.
	connectExactlyOnce string   // The URL of a worker that sends in transactions, or "".
}

func main() {
	var s settings
	flag.StringVar(&s.database, "database", os.Getenv("POSTRIDER_TEST_POSTGRES"), "database URL: postgres://, mysql://, mariadb://; for scheduled also sqlite:")
	flag.StringVar(&s.kafka, "kafka", os.Getenv("POSTRIDER_TEST_KAFKA"), "Kafka host:port")
	flag.BoolVar(&s.cluster, "cluster", false, "use the three brokers and two workers of dev/servers up connect-cluster, instead of -kafka and -connect")
	flag.StringVar(&s.connect, "connect", os.Getenv("POSTRIDER_TEST_CONNECT"), "URL of a Kafka Connect worker with Debezium's connector; empty: none")
	flag.StringVar(&s.registry, "registry", os.Getenv("POSTRIDER_TEST_REGISTRY"), "convert: URL of a schema registry; empty: none")
	flag.StringVar(&s.before, "before", "", "protect, tenants, and contenders such as poll@before: path of an earlier postrider binary to compare with")
	flag.IntVar(&s.events, "events", 200_000, "events to drain")
	flag.IntVar(&s.size, "size", 300, "payload bytes an event")
	flag.IntVar(&s.keys, "keys", 10_000, "distinct keys")
	flag.IntVar(&s.article, "baseline-events", 1_500, "drain: events the row-at-a-time poller sends at each of three points in the backlog; inbox: events the row-at-a-time consumer applies")
	flag.IntVar(&s.article, "article-events", s.article, "alias of -baseline-events")
	flag.IntVar(&s.rounds, "rounds", 3, "rounds; the median is shown")
	flag.IntVar(&s.rate, "rate", 500, "scheduled, replicas, soak, sizing: transactions or events a second")
	flag.StringVar(&s.rates, "rates", "10,50,500", "tail-latency: transactions a second, comma-separated")
	flag.StringVar(&s.tenants, "tenants", "10,100", "tenants: numbers of schemas, comma-separated")
	flag.IntVar(&s.backlog, "backlog", 3_000_000, "flat: events of the largest backlog")
	flag.IntVar(&s.kept, "kept", 10_000_000, "flat, ops, console-pages: sent rows that are kept below")
	flag.IntVar(&s.batch, "batch", 100, "inbox: events a transaction, where it is more than one")
	flag.IntVar(&s.handlers, "handlers", 32, "inbox: handlers side by side")
	flag.StringVar(&s.topic, "topic", "", "inbox-alone: a topic that inbox-memory has filled")
	flag.StringVar(&s.only, "only", "", "tail-*, idle: a comma-separated list of debezium, debezium-exactly-once (with -cluster), leave, mark, mark-at-least-once, poll, poll-article, poll-at-least-once, each relay also with @before, +minimal (binlog_row_image=minimal) or a relay.batch_interval such as @50ms; scheduled: companion or log-only; lanes: just this ending; inbox: just this contender, as it is shown; drain: just this contender: row-at-a-time, ceiling, single, at-least-once, exactly-once")
	flag.StringVar(&s.delivery, "delivery", "", "scheduled, lanes, flat, uuid, protect, idle, memory: at-least-once or exactly-once, with claim: lanes, or single; empty: the product's defaults")
	flag.DurationVar(&s.away, "away", 0, "put a network with this round trip before the database, as between two machines: 500us")
	flag.StringVar(&s.shapes, "shapes", "", "tail-drain: backlogs to compare with the first, comma-separated: 8 (partitions), 240 (20 topics of 12), one-key, 8kB; empty: one topic of 12 partitions")
	flag.StringVar(&s.consumer, "consumer", "", "sizing: a shell command that runs the consumer of the Python or Spring example; empty: a Go consumer")
	flag.StringVar(&s.profile, "cpuprofile", "", "write a CPU profile of the run to this file")
	flag.IntVar(&s.seconds, "seconds", 20, "scheduled, tail-latency, soak, sizing, inbox-memory: how long")
	flag.Usage = func() {
		fmt.Fprintf(os.Stderr, "usage: go run ./relay/bench [flags] MEASURE…\n\n"+
			"  drain      events a second of a backlog, compared with a row-at-a-time poller and the ceiling\n"+
			"  uuid       drain of a table with a UUID key and a sent time, with and without an index, at -events and a tenth as many\n"+
			"  protect    drain with validation and one encrypted field, with both off, and by the binary at -before\n"+
			"  convert    drain in each record format, compared with raw payloads\n"+
			"  tail-drain    speed and CPU on a backlog of -events: log-only mode, polling and tuned Debezium, with one event per transaction\n"+
			"  tail-latency  latency and CPU of every mode and tuned Debezium at each of -rates\n"+
			"  sizing        -rate orders a second for -seconds, through the relay and a consumer into its database, with both tables pruned\n"+
			"  warm-up       five minutes of traffic, without which new brokers and workers cost several times as much\n"+
			"  tail-memory   peak memory of both tailing modes for one transaction of -events\n"+
			"  replicas   database CPU and latency with 8 relays against 1, on a backlog of -events and at -rate\n"+
			"  lanes      two relays beside one: drain, and how long lanes pause when one of two is killed, frozen, stopped\n"+
			"  tenants    one process over -tenants schemas: drain of -events compared with one outbox, a quiet tenant's latency, and the cost at rest\n"+
			"  inbox      events a second that a consumer applies, compared with a row-at-a-time consumer, without the inbox, and the raw loop\n"+
			"  inbox-memory  peak memory of a consumer that starts on a backlog of a million, in a process of its own (inbox-alone)\n"+
			"  flat       what an event costs with a small and a large backlog, and above many sent rows; what a restart reads\n"+
			"  prune      rows deleted a second out of -events, compared with a raw DELETE loop\n"+
			"  ops        status, trace and doctor on -kept rows and a tenth as many; verify of -events compared with their drain\n"+
			"  history    verify --inbox of -events compared with verify; their backfill, alone and with the Go consumer\n"+
			"  recipes    the commands that verify, rewind, rename, prune, drop, backfill, replay and erase, on -events with varied payloads\n"+
			"  console-pages  each page of the web console, uncached, on -kept rows and a tenth as many\n"+
			"  console-drain  drain of -events with ten open overviews, compared with none\n"+
			"  scheduled  latency at -rate while -events scheduled events wait, compared with none\n"+
			"  soak       -rate events a second for -seconds with retention on: memory, connections, table, log and latency over time\n"+
			"  writer     what an event adds to a transaction\n"+
			"  memory     peak memory of a big backlog and of big events\n"+
			"  idle       processor time of relay and database at rest, for -seconds after an event and as long again\n\n"+
			"Addresses default to what `dev/servers env` sets. Example:\n  eval \"$(dev/servers env)\" && go run ./relay/bench drain writer\n\n")
		flag.PrintDefaults()
	}
	flag.Parse()
	if s.only == "article" { // its former name
		s.only = baseline
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, s, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, s settings, what []string) error {
	s.brokers = []string{s.kafka}
	if s.cluster {
		if err := s.useCluster(); err != nil {
			return err
		}
	}
	if s.database == "" || s.kafka == "" {
		return fmt.Errorf("no servers: set POSTRIDER_TEST_POSTGRES and POSTRIDER_TEST_KAFKA (dev/servers env prints them), or -database and -kafka")
	}
	defer removeProgram()
	if s.profile != "" {
		f, err := os.Create(s.profile)
		if err != nil {
			return err
		}
		defer func() { _ = f.Close() }()
		if err := pprof.StartCPUProfile(f); err != nil {
			return err
		}
		defer pprof.StopCPUProfile()
	}
	if s.away > 0 {
		var err error
		if s.database, err = distantDatabase(ctx, s.database, s.away); err != nil {
			return err
		}
	}
	if len(what) == 0 {
		what = []string{"drain"}
	}
	measures := map[string]func(context.Context, settings) error{
		"drain": drain, "scheduled": scheduled, "writer": writerCost, "memory": memory, "idle": idle,
		"lanes": lanesBeside, "flat": flat, "ops": ops, "history": history, "recipes": recipes,
		"tenants": tenants, "soak": soak, "uuid": uuidDrain, "protect": protectCost, "convert": convertCost,
		"console-pages": consolePages, "console-drain": consoleDrain,
		"tail-drain": tailDrain, "tail-latency": tailLatency, "tail-memory": tailMemory, "warm-up": warmServers,
		"sizing":   sizing,
		"replicas": replicas,
		"prune":    pruneSpeed,
		"inbox":    inboxBeside, "inbox-memory": inboxMemory, "inbox-alone": inboxAlone,
	}
	for _, name := range what {
		f, known := measures[name]
		if !known {
			return fmt.Errorf("unknown measure %q, see -help", name)
		}
		fmt.Printf("\n%s (%s)\n%s\n", name, scheme(s.database), strings.Repeat("-", 60))
		began := time.Now()
		if err := f(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		fmt.Printf("took %.0f s\n", time.Since(began).Seconds())
	}
	return nil
}

func scheme(url string) string {
	name, _, _ := strings.Cut(url, ":")
	return name
}
