package main

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
)

// tailer is a contender that keeps its log position while it is stopped.
type tailer interface {
	start(ctx context.Context) (pid int, err error)
	stop()
}

// relayModes are the settings that differ from the relay's defaults.
var relayModes = map[string][]string{
	"leave":              {"POSTRIDER_RELAY_SOURCE=tail", "POSTRIDER_RELAY_AFTER_SEND=leave", "POSTRIDER_RELAY_SNAPSHOT=never"},
	"mark":               {"POSTRIDER_RELAY_SOURCE=tail"},
	"mark-at-least-once": {"POSTRIDER_RELAY_SOURCE=tail", "POSTRIDER_RELAY_DELIVERY=at-least-once"},
	"poll-at-least-once": {"POSTRIDER_RELAY_DELIVERY=at-least-once"},
	"poll":               {"POSTRIDER_RELAY_SOURCE=poll"},
	pollArticle:          {"POSTRIDER_TOPIC=${aggregate_type}"},
}

// pollArticle polls the table of the preset article-postgres or article-mysql, which has a status index and JSON payloads.
const pollArticle = "poll-article"

// before is the suffix that runs a relay mode with the binary at -before.
const before = "@before"

// minimal is the suffix that runs a relay mode with binlog_row_image=minimal.
const minimal = "+minimal"

// sharesBacklog reports whether the contender leaves the rows unchanged, so that another can drain the same ones.
func sharesBacklog(name string) bool {
	return name == "debezium" || name == "leave"
}

// debeziumExactlyOnce is tuned Debezium on a worker that sends in transactions.
const debeziumExactlyOnce = "debezium-exactly-once"

// relaySettings returns the settings for a name such as poll, poll@before, poll+minimal or poll@50ms, where the duration is a
// relay.batch_interval. It returns nil if the name is not a relay's.
func relaySettings(name string) []string {
	mode, interval, spaced := strings.Cut(strings.TrimSuffix(strings.TrimSuffix(name, minimal), before), "@")
	if !spaced || relayModes[mode] == nil {
		return relayModes[mode]
	}
	return append(slices.Clone(relayModes[mode]), "POSTRIDER_RELAY_BATCH_INTERVAL="+interval)
}

// workerFor returns the URL of a contender's Kafka Connect worker, and whether it needs one.
func (s settings) workerFor(name string) (url string, needed bool) {
	url, needed = map[string]string{"debezium": s.connect, debeziumExactlyOnce: s.connectExactlyOnce}[name]
	return url, needed
}

// warmWorkers has the names of the contenders whose workers have drained a backlog.
var warmWorkers = map[string]bool{}

// selectTailers applies -only to the default contenders, and warms Debezium up if it is among them.
func selectTailers(ctx context.Context, s settings, names ...string) ([]string, error) {
	if s.only != "" {
		names = strings.Fields(strings.ReplaceAll(s.only, ",", " "))
	}
	for _, name := range names {
		switch worker, needed := s.workerFor(name); {
		case strings.HasSuffix(name, before) && s.before == "":
			return nil, fmt.Errorf("-only: %s needs the path of a binary in -before", name)
		case needed && worker == "":
			return nil, fmt.Errorf("no Kafka Connect worker for %s: start one as docs/internals/benchmarks.md shows, or leave it out with -only", name)
		case !needed && relaySettings(name) == nil:
			return nil, fmt.Errorf("-only: unknown contender %q, see -help", name)
		}
	}
	s.events = min(s.events, 300_000)
	for _, name := range names {
		if _, needed := s.workerFor(name); needed && !warmWorkers[name] {
			warmWorkers[name] = true
			if err := drainBacklog(ctx, s, []string{name}, func(string, usage) {}); err != nil {
				return nil, err
			}
		}
	}
	return names, nil
}

// launch starts a contender and waits until it has published an event.
func (b *tailBed) launch(ctx context.Context, name string) (t tailer, pid int, err error) {
	switch name {
	case "debezium", debeziumExactlyOnce:
		url, _ := b.s.workerFor(name)
		t = &connectTailer{b: b, worker: worker{url}}
	default:
		r := &relayTailer{b: b, env: slices.Concat(relaySettings(name), b.s.env), binary: b.s.before}
		if strings.HasPrefix(name, pollArticle) {
			preset, err := b.useArticleTable(ctx)
			if err != nil {
				return nil, 0, err
			}
			r.env = append(r.env, "POSTRIDER_OUTBOX_PRESET="+preset)
		}
		if strings.HasSuffix(name, minimal) {
			r.env = append(r.env, "POSTRIDER_DATABASE_URL="+withMinimalRowImage(b.url))
		}
		if !strings.HasSuffix(name, before) {
			if r.binary, err = buildProgram(ctx); err != nil {
				return nil, 0, err
			}
		}
		t = r
	}
	base, err := b.offsets(ctx, b.primer)
	if err != nil {
		return nil, 0, err
	}
	if pid, err = t.start(ctx); err != nil {
		return nil, 0, fmt.Errorf("start %s: %w", name, err)
	}
	b.atClose(func(context.Context) { t.stop() })
	for began := time.Now(); time.Since(began) < stallLimit; {
		if err := b.prime(ctx); err != nil {
			return nil, 0, err
		}
		time.Sleep(250 * time.Millisecond)
		if now, err := b.offsets(ctx, b.primer); err != nil || now > base {
			return t, pid, err
		}
	}
	return nil, 0, fmt.Errorf("%s published nothing in %s", name, stallLimit)
}

func withMinimalRowImage(url string) string {
	if strings.Contains(url, "?") {
		return url + "&binlog_row_image=minimal"
	}
	return url + "?binlog_row_image=minimal"
}

// prime writes an event that shows whether a contender has started.
func (b *tailBed) prime(ctx context.Context) error {
	if !b.article {
		return b.insert(ctx, b.db, 1, b.s.size, 1, b.primer)
	}
	if b.dialect != outbox.Postgres {
		return b.insertArticleOrder(ctx, 0, b.primer)
	}
	_, err := b.db.ExecContext(ctx, insertHead+") VALUES (gen_random_uuid(), $1, 'primer', 'OrderCreated', '{}', NULL)", b.primer)
	return err
}

// useArticleTable replaces Postrider's table.
func (b *tailBed) useArticleTable(ctx context.Context) (preset string, err error) {
	t, preset, drop := articleTableOf(b.dialect), "article-mysql", "DROP TABLE outbox_events"
	if b.dialect == outbox.Postgres {
		preset, drop = "article-postgres", "DROP SCHEMA public CASCADE; CREATE SCHEMA public"
	}
	b.article, b.outbox = true, t.table
	if _, err = b.db.ExecContext(ctx, drop); err == nil {
		_, err = b.db.ExecContext(ctx, t.create)
	}
	return preset, err
}

type relayTailer struct {
	b      *tailBed
	binary string
	env    []string
	child  *child
}

func (t *relayTailer) start(ctx context.Context) (int, error) {
	err := t.applySchema(ctx)
	if err != nil {
		return 0, fmt.Errorf("schema apply: %w", err)
	}
	if t.child, err = startBinary(ctx, t.binary, t.b.bed, t.b.s, "bench", t.env, []string{"run"}); err != nil {
		return 0, err
	}
	return t.child.cmd.Process.Pid, nil
}

func (t *relayTailer) applySchema(ctx context.Context) error {
	if t.b.article {
		return nil
	}
	apply, err := startBinary(ctx, t.binary, t.b.bed, t.b.s, "bench", t.env, []string{"schema", "apply"})
	if err != nil {
		return err
	}
	return apply.wait()
}

func (t *relayTailer) stop() {
	if t.child != nil {
		t.child.stop()
		t.child = nil
	}
}

// connectTailer is tuned Debezium.
type connectTailer struct {
	b       *tailBed
	worker  worker
	created bool
}

func (t *connectTailer) start(ctx context.Context) (int, error) {
	b, w := t.b, t.worker
	u, err := url.Parse(w.url)
	if err != nil {
		return 0, err
	}
	pid := listenerPID(ctx, u.Host)
	if t.created {
		return pid, w.ask(ctx, http.MethodPut, "/connectors/"+b.name+"/resume", nil, nil)
	}
	config, err := debeziumConnector(b.bed)
	if err != nil {
		return 0, err
	}
	if b.backlog { // A longer wait fills the batches of many partitions. Latency is measured without it.
		config["producer.override.linger.ms"] = "500"
	}
	if b.dialect != outbox.Postgres {
		maps.Copy(config, map[string]string{
			"connector.class":             "io.debezium.connector.mysql.MySqlConnector",
			"database.server.id":          "770001",
			"database.connectionTimeZone": "UTC",
			"database.include.list":       b.name,
			"table.include.list":          b.name + ".outbox_events",
			"include.schema.changes":      "false",
			"snapshot.locking.mode":       "none",

			"schema.history.internal.kafka.bootstrap.servers":           b.s.kafka,
			"schema.history.internal.kafka.topic":                       b.name + "-history",
			"schema.history.internal.store.only.captured.databases.ddl": "true",
			"schema.history.internal.store.only.captured.tables.ddl":    "true",
			"schema.history.internal.skip.unparseable.ddl":              "true",
		})
	} else if err := createDebeziumSlot(ctx, b.bed); err != nil {
		return 0, err
	}
	t.created = true
	b.atClose(func(ctx context.Context) { _ = w.remove(ctx, b.name) })
	return pid, w.create(ctx, b.name, config)
}

// stop ignores errors: a connector that kept running fails the count of records.
func (t *connectTailer) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	w := t.worker
	_ = w.ask(ctx, http.MethodPut, "/connectors/"+t.b.name+"/stop", nil, nil)
	for running := true; running; time.Sleep(100 * time.Millisecond) {
		running, _ = w.running(ctx, t.b.name)
	}
}
