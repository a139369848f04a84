package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

const (
	soakRetention = "2m"
	soakSamples   = 15
	soakPerCommit = 20 // events in a transaction, so that two cores can write 2,000 a second beside everything else
)

// soak runs one relay under steady load with retention on, and prints what must level off.
func soak(ctx context.Context, s settings) error {
	if s.rate < soakPerCommit || s.seconds < soakSamples || !strings.HasPrefix(s.database, "postgres") {
		return fmt.Errorf("needs a postgres:// database, a -rate of at least %d and -seconds of at least %d", soakPerCommit, soakSamples)
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	address := listener.Addr().String()
	if err := listener.Close(); err != nil {
		return err
	}
	s.env = []string{"POSTRIDER_RETENTION_SENT=" + soakRetention, "POSTRIDER_HTTP_LISTEN=" + address}
	return eachTailer(ctx, s, []string{"poll", "leave"}, func(b *tailBed, name string, _ int) error {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		g, ctx := errgroup.WithContext(ctx)
		var w latencyWindow
		g.Go(func() error { return ignoreCancel(b.writeSteadily(ctx)) })
		g.Go(func() error { return ignoreCancel(w.consume(ctx, s.kafka, b.topic)) })
		g.Go(func() error {
			defer stop()
			return b.printSamples(ctx, name, "http://"+address+"/metrics", &w)
		})
		return g.Wait()
	})
}

// writeSteadily puts the time of writing into each event's header. It catches up after a slow commit.
func (b *tailBed) writeSteadily(ctx context.Context) error {
	w := outbox.New(b.dialect, outbox.Options{})
	body := []byte(`{"note":"` + strings.Repeat("x", max(b.s.size-11, 0)) + `"}`)
	events := make([]outbox.Event, soakPerCommit)
	for n, began := 0, time.Now(); ; n += len(events) {
		time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(b.s.rate))))
		headers := map[string]string{"written": strconv.FormatInt(time.Now().UnixMicro(), 10)}
		for i := range events {
			events[i] = outbox.Event{AggregateType: "Order", AggregateID: fmt.Sprint("ORD-", (n+i)%b.s.keys), Type: "OrderCreated",
				Topic: b.topic, Payload: body, Headers: headers}
		}
		if err := b.commit(ctx, w, events...); err != nil {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// latencyWindow holds the latencies, in milliseconds, since the last sample.
type latencyWindow struct {
	mu     sync.Mutex
	millis []float64
}

func (w *latencyWindow) consume(ctx context.Context, broker, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		now := time.Now().UnixMicro()
		w.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) {
			written, _ := strconv.ParseInt(string(r.Headers[len(r.Headers)-1].Value), 10, 64)
			w.millis = append(w.millis, float64(now-written)/1000)
		})
		w.mu.Unlock()
	}
	return ctx.Err()
}

func (w *latencyWindow) take() (sorted []float64) {
	w.mu.Lock()
	sorted, w.millis = w.millis, nil
	w.mu.Unlock()
	slices.Sort(sorted)
	return sorted
}

func (b *tailBed) printSamples(ctx context.Context, name, metricsURL string, w *latencyWindow) error {
	every := time.Duration(b.s.seconds) * time.Second / soakSamples
	tick := time.NewTicker(every)
	defer tick.Stop()
	fmt.Println("mode   minute events/s  p50 ms  p99 ms  RSS MiB goroutines   files sessions table MiB  WAL MiB")
	for n := 1; n <= soakSamples; n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		metric, err := scrape(ctx, metricsURL)
		if err != nil {
			return err
		}
		var sessions, table, retained float64
		err = b.db.QueryRowContext(ctx, `SELECT (SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND application_name LIKE 'postrider%'),
			pg_total_relation_size('outbox_events'),
			(SELECT coalesce(max(pg_current_wal_lsn() - restart_lsn), 0) FROM pg_replication_slots WHERE database = current_database())`).Scan(&sessions, &table, &retained)
		if err != nil {
			return err
		}
		ms := w.take()
		if len(ms) == 0 {
			return fmt.Errorf("no event arrived in %s", every)
		}
		const mib = 1 << 20
		fmt.Printf("%-6s %6.1f %8.0f %7.0f %7.0f %8.0f %10.0f %7.0f %8.0f %9.0f %8.0f\n", name, float64(n)*every.Minutes(), float64(len(ms))/every.Seconds(),
			ms[len(ms)/2], ms[len(ms)*99/100], metric["process_resident_memory_bytes"]/mib, metric["go_goroutines"], metric["process_open_fds"], sessions, table/mib, retained/mib)
	}
	return nil
}

// scrape returns the metrics that have no labels.
func scrape(ctx context.Context, url string) (map[string]float64, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	values := map[string]float64{}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) == 2 {
			values[f[0]], _ = strconv.ParseFloat(f[1], 64)
		}
	}
	return values, err
}
