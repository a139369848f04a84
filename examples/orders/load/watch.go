package load

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/downstream"
	"github.com/postrider/postrider/outbox"
)

const (
	// lookEvery is how often the tables are asked, and so by how much a latency may be too long.
	lookEvery = 10 * time.Millisecond
	// atOnce bounds the orders of one question.
	atOnce = 500
)

// Latencies are milliseconds.
type Latencies struct {
	P50 float64 `json:"p50"`
	P99 float64 `json:"p99"`
	Max float64 `json:"max"`
}

// watch asks the tables of each service for the orders that it has not shown yet.
type watch struct {
	tables []table

	mu          sync.Mutex
	pending     map[string]*order
	fromRequest []time.Duration
	fromAnswer  []time.Duration
	err         error
}

type table struct {
	service *downstream.Service
	db      *database.DB
}

type order struct {
	sent, answered time.Time
	seen           [8]bool // by table
	missing        int
}

func newWatch(ctx context.Context, set *database.Set) (*watch, error) {
	w := &watch{pending: map[string]*order{}}
	for _, name := range downstream.Names() {
		service, db, err := downstream.Open(ctx, set, name)
		if err != nil {
			return nil, err
		}
		w.tables = append(w.tables, table{service, db})
	}
	return w, nil
}

func (w *watch) add(no string, sent, answered time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pending[no] = &order{sent: sent, answered: answered, missing: len(w.tables)}
}

func (w *watch) run(ctx context.Context) {
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		var looking sync.WaitGroup
		for i, t := range w.tables {
			looking.Go(func() { w.look(ctx, i, t) })
		}
		looking.Wait()
	}
}

// look asks one table for what it has not shown.
func (w *watch) look(ctx context.Context, i int, t table) {
	numbers := w.unseen(i)
	if len(numbers) == 0 {
		return
	}
	found, err := t.find(ctx, numbers)
	at := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && ctx.Err() == nil {
		w.err = fmt.Errorf("read the effects of %s: %w", t.service.Name, err)
		return
	}
	for _, no := range found {
		o := w.pending[no]
		o.seen[i] = true
		if o.missing--; o.missing == 0 {
			delete(w.pending, no)
			w.fromRequest = append(w.fromRequest, at.Sub(o.sent))
			w.fromAnswer = append(w.fromAnswer, max(at.Sub(o.answered), 0))
		}
	}
}

func (w *watch) unseen(i int) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var numbers []string
	for no, o := range w.pending {
		if !o.seen[i] && len(numbers) < atOnce {
			numbers = append(numbers, no)
		}
	}
	return numbers
}

// find returns those of the orders that the table has.
func (t table) find(ctx context.Context, numbers []string) (found []string, err error) {
	var query string
	var args []any
	if t.db.Dialect == outbox.Postgres {
		// Planned once for any number of orders, while the table is empty. A join would read all of it each time from then on.
		query = `SELECT no FROM unnest($1::text[]) no WHERE (SELECT 1 FROM ` + t.service.Table + ` WHERE order_no = no LIMIT 1) = 1`
		args = []any{numbers}
	} else {
		query = `SELECT DISTINCT order_no FROM ` + t.service.Table + ` WHERE order_no IN (` +
			strings.TrimSuffix(strings.Repeat("?, ", len(numbers)), ", ") + `)`
		for _, no := range numbers {
			args = append(args, no)
		}
	}
	rows, err := t.db.QueryContext(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var no string
		if err := rows.Scan(&no); err != nil {
			return nil, err
		}
		found = append(found, no)
	}
	return found, rows.Err()
}

// wait returns when nothing is pending, or the patience is over.
func (w *watch) wait(ctx context.Context, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	tick := time.NewTicker(lookEvery)
	defer tick.Stop()
	for ctx.Err() == nil && w.waiting() > 0 {
		select {
		case <-ctx.Done():
		case <-tick.C:
		}
	}
}

func (w *watch) waiting() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.pending)
}

// failure is the last error of looking, if some orders have not been seen.
func (w *watch) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.pending) == 0 {
		return nil
	}
	return w.err
}

func (w *watch) result() Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	return Result{Seen: len(w.fromAnswer), FromRequest: latencies(w.fromRequest), FromAnswer: latencies(w.fromAnswer)}
}

// latencies takes the nearest rank; zeroes of nothing.
func latencies(all []time.Duration) Latencies {
	if len(all) == 0 {
		return Latencies{}
	}
	slices.Sort(all)
	at := func(p float64) float64 {
		d := all[min(int(p*float64(len(all))), len(all)-1)]
		return float64(d.Round(100*time.Microsecond).Microseconds()) / 1000
	}
	return Latencies{P50: at(0.50), P99: at(0.99), Max: at(1)}
}
