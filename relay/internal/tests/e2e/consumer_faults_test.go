package e2e

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/schema"
)

// faultedConsumer keeps two counts for each of three keys: its events, and those that came in their turn. So a repetition and a
// reordering both show.
type faultedConsumer struct {
	*rig
	*consumer.Consumer
	producer *kgo.Client
	rounds   int
}

func (r *rig) createCounters() {
	_, err := schema.Apply(r.t.Context(), r.db, outbox.Dialect(r.server), schema.Inbox)
	require.NoError(r.t, err)
	r.exec("CREATE TABLE counters (k VARCHAR(8) PRIMARY KEY, n INT, calls INT)")
	r.exec("INSERT INTO counters VALUES ('a', 0, 0), ('b', 0, 0), ('c', 0, 0)")
}

// setting returns the latest value that set has given a variable, or the fallback.
func (r *rig) setting(variable, fallback string) string {
	for _, entry := range r.env {
		if value, found := strings.CutPrefix(entry, variable+"="); found {
			fallback = value
		}
	}
	return fallback
}

func countingUpdate(e consumer.Event) string {
	return fmt.Sprintf("UPDATE counters SET calls = calls + 1, n = CASE WHEN n = %s THEN n + 1 ELSE n END WHERE k = '%s'", e.Payload, e.Key)
}

// startCounting runs a consumer on the addresses that a relay would get. Any failure that counts would be a dead letter.
func (r *rig) startCounting(onPool bool, changes ...func(*consumer.Options)) *faultedConsumer {
	address := r.setting("POSTRIDER_DATABASE_URL", r.url)
	if u, err := url.Parse(address); r.isPostgres() && assert.NoError(r.t, err) {
		query := u.Query()
		query.Set("target_session_attrs", "read-write")
		u.RawQuery = query.Encode()
		address = u.String()
	}
	o := consumer.Options{
		Group: r.name, Topics: []string{r.name}, Kafka: []kgo.Opt{kgo.SeedBrokers(r.setting("POSTRIDER_KAFKA_BOOTSTRAP_SERVERS", r.brokers))},
		Dialect: outbox.Dialect(r.server), Retry: consumer.Retry{Attempts: 1},
		CreateTopics: &consumer.CreateTopics{}, ShutdownTimeout: time.Second, Logger: slog.New(slog.NewTextHandler(r.t.Output(), nil)),
	}
	o.Hooks.DeadLettered = func(string, string, consumer.Class) { r.t.Error("a good event was dead-lettered") }
	c := &faultedConsumer{rig: r}
	build := consumer.New
	if onPool {
		pool, err := pgxpool.New(context.Background(), address)
		require.NoError(r.t, err)
		r.t.Cleanup(pool.Close)
		o.Handler = consumerpgx.Handler(func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
			_, err := tx.Exec(ctx, countingUpdate(e))
			return err
		})
		build = func(o consumer.Options) *consumer.Consumer { return consumerpgx.New(pool, o) }
	} else {
		o.DB = testdb.Open(r.t, address)
		o.DB.SetMaxIdleConns(32)
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			_, err := tx.ExecContext(ctx, countingUpdate(e))
			return err
		}
	}
	for _, change := range changes {
		change(&o)
	}
	c.Consumer = build(o)
	var err error
	c.producer, err = kgo.NewClient(kgo.SeedBrokers(r.brokers))
	require.NoError(r.t, err)
	done := make(chan error)
	go func() { done <- c.Run(r.t.Context()) }()
	r.t.Cleanup(func() {
		c.producer.Close()
		assert.NoError(r.t, <-done)
	})
	c.produce(20)
	c.requireRecovery()
	return c
}

func (c *faultedConsumer) produce(rounds int) {
	var records []*kgo.Record
	for range rounds {
		for _, key := range []string{"a", "b", "c"} {
			records = append(records, &kgo.Record{Topic: c.name, Key: []byte(key), Value: fmt.Append(nil, c.rounds),
				Headers: []kgo.RecordHeader{{Key: "event_id", Value: fmt.Append(nil, key, c.rounds)}}})
		}
		c.rounds++
	}
	require.NoError(c.t, c.producer.ProduceSync(c.t.Context(), records...).FirstErr())
}

func (c *faultedConsumer) totals() (inOrder, calls int) {
	require.NoError(c.t, c.db.QueryRow("SELECT sum(n), sum(calls) FROM counters").Scan(&inOrder, &calls))
	return inOrder, calls
}

func (c *faultedConsumer) requireUnready(reason string) {
	c.t.Helper()
	c.awaitWithin(2*time.Minute, "Ready to say "+reason, func() bool { return regexp.MustCompile(reason).MatchString(fmt.Sprint(c.Ready())) })
}

func (c *faultedConsumer) requireRecovery() {
	c.t.Helper()
	c.awaitWithin(2*time.Minute, "the events", func() bool { _, calls := c.totals(); return calls >= 3*c.rounds })
	c.awaitWithin(2*time.Minute, "readiness", func() bool { return c.Ready() == nil })
	inOrder, calls := c.totals()
	require.Equal(c.t, []int{3 * c.rounds, 3 * c.rounds}, []int{inOrder, calls})
}

func TestConsumerFailover_AppliesEachEventOnceAndInOrder(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	// MySQL's driver takes one host.
	for _, setup := range []string{"postgres/hosts/pool", "postgres/hosts/sql", "postgres/proxy/pool", "mysql/proxy/sql", "mariadb/proxy/sql"} {
		for _, fault := range []string{"switchover", "kill", "freeze"} {
			t.Run(setup+"/"+fault, func(t *testing.T) {
				t.Parallel()
				parts := strings.Split(setup, "/")
				failOverUnderAConsumer(newPair(t, parts[0]), fault, parts[1] == "proxy", parts[2] == "pool")
			})
		}
	}
}

func failOverUnderAConsumer(r *pair, fault string, proxy, onPool bool) {
	r.createCounters()
	if r.server == onMariaDB { // read_only does not bind an administrator.
		r.exec("CREATE USER service@'127.0.0.1'; GRANT ALL ON postrider_test.* TO service@'127.0.0.1'")
		r.a.User = url.User("service")
		r.url = r.a.String()
	}
	if proxy {
		r.useProxy()
	}
	c := r.startCounting(onPool)
	c.produce(300)
	r.await("the consumer to be at work", func() bool { _, calls := c.totals(); return calls > 70 })
	switch {
	case fault != "switchover":
		r.servers(fault, "a")
	case r.isPostgres(): // The server keeps its connections.
		r.configure(r.db, "default_transaction_read_only = on")
	default:
		r.demote()
	}
	c.produce(10)
	c.requireUnready("database|SlowHandler")
	r.promote()
	promoted := time.Now()
	c.requireRecovery()
	r.t.Logf("resumed after %.1f s", time.Since(promoted).Seconds())
	if fault == "freeze" { // The old primary comes back, and believes that it still is one.
		r.servers("thaw", "a")
	}
	c.produce(10)
	c.requireRecovery()
}

// consumerStalls each start a consumer, break something, and return the repair.
var consumerStalls = map[string]func(r *rig) (c *faultedConsumer, reason string, repair func()){
	"kafka down": func(r *rig) (*faultedConsumer, string, func()) {
		kafka := r.proxyKafka()
		c := r.startCounting(r.isPostgres())
		kafka.Down()
		return c, "kafka", kafka.Up
	},
	"silent kafka": func(r *rig) (*faultedConsumer, string, func()) {
		kafka := r.proxyKafka()
		c := r.startCounting(r.isPostgres())
		kafka.muteAll.Store(true)
		return c, "kafka", func() { kafka.muteAll.Store(false) }
	},
	"silent database": func(r *rig) (*faultedConsumer, string, func()) {
		database := r.proxyDatabase()
		c := r.startCounting(r.isPostgres())
		database.muteAll.Store(true)
		return c, "database|SlowHandler", func() { database.muteAll.Store(false) }
	},
	"revoked privilege": func(r *rig) (*faultedConsumer, string, func()) {
		account := r.unprivilegedUser()
		for _, table := range []string{"counters", "inbox_events", "inbox_parked", "inbox_horizon", "inbox_watermarks"} {
			r.grant("SELECT, INSERT, UPDATE, DELETE", table, account)
		}
		c := r.startCounting(r.isPostgres())
		r.exec("REVOKE UPDATE ON counters FROM " + account)
		return c, "denied", func() { r.grant("UPDATE", "counters", account) }
	},
}

func TestConsumerStall_IsReportedAndEndsByItself(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for name, stall := range consumerStalls {
		for _, server := range replicatedServers {
			t.Run(name+"/"+server, func(t *testing.T) {
				t.Parallel()
				r := newRig(t, server)
				r.createCounters()
				c, reason, repair := stall(r)
				c.produce(5)
				c.requireUnready(reason)
				repair()
				c.requireRecovery()
			})
		}
	}
}
