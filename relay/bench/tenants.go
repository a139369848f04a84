package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

const (
	tenantPartitions = 3
	noisyBacklog     = 1_000_000
	quietRate        = 20
	// settleTime is what a relay is given after its last event, before it counts as idle.
	settleTime = time.Minute
)

// tenancy is a database with a schema and a topic for each tenant, and one more outbox in its public schema.
type tenancy struct {
	*bed
	s       settings
	tenants []*bed // their pools find outbox_events in the tenant's schema
	topics  []string
}

// tenants measures one process over many schemas, compared with one outbox that holds the same events.
func tenants(ctx context.Context, s settings) error {
	for field := range strings.SplitSeq(s.tenants, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(field))
		if err != nil || n < 2 {
			return fmt.Errorf("-tenants: %q is not a number above 1", field)
		}
		if err := measureTenants(ctx, s, n); err != nil {
			return fmt.Errorf("%d tenants: %w", n, err)
		}
	}
	return nil
}

func measureTenants(ctx context.Context, s settings, n int) error {
	b, err := newBed(ctx, s)
	if err != nil {
		return err
	}
	defer b.close()
	t := &tenancy{bed: b, s: s}
	if err := t.create(ctx, n); err != nil {
		return err
	}
	fmt.Printf("%d tenants\n", n)
	bin, err := buildProgram(ctx)
	if err != nil {
		return err
	}
	builds := slices.DeleteFunc([]string{bin, s.before}, func(path string) bool { return path == "" })
	var one []float64
	all := map[string][]float64{}
	for round := range s.rounds {
		rate, err := t.drainOne(ctx)
		if err != nil {
			return err
		}
		one = append(one, rate)
		for _, build := range builds {
			if rate, err = t.runAll(ctx, build, one[round], build == bin && round == s.rounds-1); err != nil {
				return err
			}
			all[build] = append(all[build], rate)
		}
		slices.Reverse(builds)
		fmt.Printf("  round %d: one outbox %.0f events/s, all tenants %.0f\n", round+1, one[round], all[bin][round])
	}
	fmt.Printf("  total drain: %.0f events/s, %.2f of one outbox\n", median(all[bin]), median(pairs(all[bin], one, quotient)))
	if s.before != "" {
		ratios := pairs(all[bin], all[s.before], quotient)
		fmt.Printf("  %.2f of the binary at -before (%.2f to %.2f)\n", median(ratios), slices.Min(ratios), slices.Max(ratios))
	}
	return nil
}

func (t *tenancy) create(ctx context.Context, n int) error {
	if t.dialect != outbox.Postgres {
		return errors.New("needs PostgreSQL")
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(t.s.kafka))
	if err != nil {
		return err
	}
	admin := kadm.NewClient(client)
	var groups []string
	t.atClose(func(ctx context.Context) {
		_, _ = admin.DeleteTopics(ctx, append(groups, t.topics...)...)
		_, _ = admin.DeleteGroups(ctx, groups...)
		client.Close()
	})
	for i := range n {
		tenant := &bed{name: fmt.Sprintf("tenant_%04d", i), dialect: t.dialect}
		u, _ := url.Parse(t.url) // newBed has parsed it
		query := u.Query()
		query.Set("search_path", tenant.name)
		u.RawQuery = query.Encode()
		if tenant.db, err = t.open(u); err != nil {
			return err
		}
		t.atClose(func(context.Context) { _ = tenant.db.Close() })
		tenant.db.SetMaxIdleConns(0) // the server's connection limit is the default
		if _, err := t.db.ExecContext(ctx, "CREATE SCHEMA "+tenant.name); err != nil {
			return err
		}
		if _, err := (schema.Layout{OutboxTable: tenant.name + ".outbox_events", Payload: outbox.Bytes}).Apply(ctx, t.db, t.dialect, schema.Outbox); err != nil {
			return err
		}
		name := t.name + "-" + tenant.name
		t.tenants, t.topics, groups = append(t.tenants, tenant), append(t.topics, name), append(groups, name+".postrider")
	}
	_, err = admin.CreateTopics(ctx, tenantPartitions, defaultReplicas, nil, t.topics...)
	return err
}

func (t *tenancy) drainOne(ctx context.Context) (float64, error) {
	c, err := startChild(ctx, t.bed, t.s, "bench", nil)
	if err != nil {
		return 0, err
	}
	defer c.stop()
	return t.drain(ctx, func(int) string { return "public" })
}

// runAll returns the drain rate of one process for all tenants. In the last round it goes on to the other measures.
func (t *tenancy) runAll(ctx context.Context, bin string, rateOfOne float64, last bool) (float64, error) {
	list := fmt.Sprintf(`POSTRIDER_OUTBOXES=[{discover: {schemas: "tenant_*"}, outbox: {name: "%s-${tenant}"}}]`, t.name)
	c, err := startBinary(ctx, bin, t.bed, t.s, "bench", []string{list}, []string{"run"})
	if err != nil {
		return 0, err
	}
	defer c.stop()
	mostConnections := t.watchConnections(ctx, c)
	defer mostConnections()
	rate, err := t.drain(ctx, func(i int) string { return t.tenants[i].name })
	if err != nil || !last {
		return rate, err
	}
	if err := errors.Join(t.quietBesideNoisy(ctx, rateOfOne), t.idle(ctx, c)); err != nil {
		return 0, err
	}
	fmt.Printf("  from start to end: at most %d database connections and %.0f MiB\n", mostConnections(), c.peak())
	return rate, nil
}

// drain gives a running relay one event for each topic, so that its start is not timed, and then the whole backlog.
func (t *tenancy) drain(ctx context.Context, schemaOf func(tenant int) string) (rate float64, err error) {
	var schemas []string
	for i := range t.tenants {
		if i == 0 || schemaOf(i) != schemaOf(0) {
			schemas = append(schemas, schemaOf(i))
		}
	}
	for _, each := range []int{1, t.s.events / len(t.tenants)} {
		if err := t.commitBacklog(ctx, len(t.tenants), each, schemaOf); err != nil {
			return 0, err
		}
		began := time.Now()
		at, err := t.awaitSent(ctx, schemas)
		if err != nil {
			return 0, err
		}
		rate = float64(each*len(t.tenants)) / at.Sub(began).Seconds()
	}
	for _, name := range schemas { // the next round begins alike
		if _, err := t.db.ExecContext(ctx, "TRUNCATE "+name+".outbox_events"); err != nil {
			return 0, err
		}
	}
	return rate, nil
}

// commitBacklog writes events for the first so many tenants, in one transaction.
func (t *tenancy) commitBacklog(ctx context.Context, tenants, each int, schemaOf func(tenant int) string) error {
	tx, err := t.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	for i := range tenants {
		if _, err := tx.ExecContext(ctx, "SET LOCAL search_path = "+schemaOf(i)); err != nil {
			return err
		}
		if err := t.insert(ctx, tx, each, t.s.size, t.s.keys, t.topics[i]); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// awaitSent returns when the last row was marked. It watches each table's newest rows, and only then checks them all.
func (t *tenancy) awaitSent(ctx context.Context, schemas []string) (at time.Time, err error) {
	for _, newest := range []string{"1", "ALL"} {
		for _, name := range schemas {
			query := fmt.Sprintf("SELECT EXISTS (SELECT FROM (SELECT status FROM %s.outbox_events ORDER BY id DESC LIMIT %s) t WHERE status <> 'SENT')", name, newest)
			for waiting, waited := true, newest == "1"; waiting; waited = true {
				asked := time.Now()
				if err := t.db.QueryRowContext(ctx, query).Scan(&waiting); err != nil {
					return at, err
				}
				if waited {
					at = asked
				}
				if waiting {
					time.Sleep(20 * time.Millisecond)
				}
			}
		}
	}
	return at, nil
}

// quietBesideNoisy measures the second tenant's latency while the first drains a million events.
func (t *tenancy) quietBesideNoisy(ctx context.Context, rateOfOne float64) error {
	quiet, s, p := t.tenants[1], t.s, newProbe()
	quiet.db.SetMaxIdleConns(2)
	defer quiet.db.SetMaxIdleConns(0)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka))
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, t.topics[1])
	if err == nil { // the consumer must not be busy with earlier rounds
		_, err = kadm.NewClient(client).DeleteRecords(ctx, ends.Offsets())
	}
	if err == nil {
		err = t.commitBacklog(ctx, 1, noisyBacklog, func(i int) string { return t.tenants[i].name })
	}
	if err != nil {
		return err
	}
	s.rate = quietRate
	n, began := int(noisyBacklog/rateOfOne*quietRate), time.Now()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	g, reading := errgroup.WithContext(reading)
	g.Go(func() error { return ignoreCancel(p.consume(reading, s.kafka, t.topics[1])) })
	g.Go(func() error {
		defer stop()
		return errors.Join(p.write(reading, quiet, s, t.topics[1], n), p.await(reading, n, time.Minute))
	})
	if err := g.Wait(); err != nil {
		return err
	}
	at, err := t.awaitSent(ctx, []string{t.tenants[0].name})
	l := p.spread()
	fmt.Printf("  quiet tenant, %d events while another drained a million in %.0f s: p50 %s  p99 %s  max %s\n", l.events, at.Sub(began).Seconds(), l.p50, l.p99, l.most)
	return err
}

func (t *tenancy) idle(ctx context.Context, c *child) error {
	if _, err := t.db.ExecContext(ctx, "VACUUM ANALYZE"); err != nil {
		return err
	}
	database, span := databasePID(ctx, t.s), time.Duration(t.s.seconds)*time.Second
	var relayCPU, databaseCPU time.Duration
	for _, wait := range []time.Duration{settleTime, span} {
		relayBefore, databaseBefore := c.cpu(), familyCPU(database)
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return ctx.Err()
		}
		relayCPU, databaseCPU = c.cpu()-relayBefore, familyCPU(database)-databaseBefore
	}
	fmt.Printf("  idle: relay %.1f %% and database %.1f %% of a core; %d database connections; %.1f Kafka connections an outbox\n",
		100*relayCPU.Seconds()/span.Seconds(), 100*databaseCPU.Seconds()/span.Seconds(),
		c.connectionsTo(t.databaseAddress()), float64(c.connectionsTo(t.s.kafka))/float64(len(t.tenants)))
	return nil
}

func (t *tenancy) databaseAddress() string {
	u, _ := url.Parse(t.url) // newBed has parsed it
	return u.Host
}

// watchConnections samples the relay's database connections until most is called.
func (t *tenancy) watchConnections(ctx context.Context, c *child) (most func() int) {
	ctx, stop := context.WithCancel(ctx)
	var g errgroup.Group
	peak := 0
	g.Go(func() error {
		for ; ctx.Err() == nil; time.Sleep(500 * time.Millisecond) {
			peak = max(peak, c.connectionsTo(t.databaseAddress()))
		}
		return nil
	})
	return func() int {
		stop()
		_ = g.Wait()
		return peak
	}
}

// connectionsTo counts the process's TCP connections to the port of an address.
func (c *child) connectionsTo(address string) (n int) {
	port, _ := strconv.Atoi(address[strings.LastIndex(address, ":")+1:])
	own := map[string]bool{}
	descriptors, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", c.cmd.Process.Pid))
	for _, fd := range descriptors {
		target, _ := os.Readlink(fd) // it may have been closed
		own[target] = true
	}
	const remote, inode = 2, 9
	for line := range strings.Lines(c.proc("net/tcp") + c.proc("net/tcp6")) {
		if f := strings.Fields(line); len(f) > inode && strings.HasSuffix(f[remote], fmt.Sprintf(":%04X", port)) && own["socket:["+f[inode]+"]"] {
			n++
		}
	}
	return n
}
