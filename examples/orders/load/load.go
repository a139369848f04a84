// Package load places orders at a rate and measures how long it takes until every service behind the order service shows
// them in its own tables. It refuses to know how the events get there.
package load

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/outbox"
)

// Options say what is measured. All are required.
type Options struct {
	Address  string        // the order service, host:port
	Database *database.Set // that of the order service
	Rate     int           // orders a second
	For      time.Duration // how long orders are placed
	Patience time.Duration // how long the effects of the last orders are awaited
}

// Result is what was measured.
type Result struct {
	Placed  int `json:"placed"`
	Refused int `json:"refused"` // no answer, or another than 201
	Seen    int `json:"seen"`    // by all five services

	FromRequest Latencies `json:"from_request_ms"` // from the request being sent: more than from the commit
	FromAnswer  Latencies `json:"from_answer_ms"`  // from the answer being read: less than from the commit
}

// maxInFlight bounds the requests under way: a service that does not answer is not asked without end.
const maxInFlight = 256

// Run places the orders, each at its time whether the earlier ones are answered or not, and returns when all have been
// seen or the patience is over.
func Run(ctx context.Context, o Options) (Result, error) {
	if o.Rate <= 0 || o.For <= 0 || o.Patience <= 0 {
		return Result{}, errors.New("load: -rate, -for and -patience must be positive")
	}
	w, err := newWatch(ctx, o.Database)
	if err != nil {
		return Result{}, err
	}
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() { w.run(watching) })
	p := placer{o: o, watch: w, run: outbox.NewID(), slots: make(chan struct{}, maxInFlight), client: &http.Client{
		Timeout: 30 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: maxInFlight},
	}}
	p.all(ctx)
	w.wait(ctx, o.Patience)
	stop()
	watcher.Wait()
	r := w.result()
	r.Placed, r.Refused = p.placed, p.refused
	if p.lastError != nil && p.placed == 0 {
		return r, fmt.Errorf("place orders: %w", p.lastError)
	}
	return r, w.failure()
}

type placer struct {
	o      Options
	watch  *watch
	run    string // tells the keys of two runs apart
	client *http.Client
	slots  chan struct{}

	mu              sync.Mutex
	placed, refused int
	lastError       error
}

func (p *placer) all(ctx context.Context) {
	var under sync.WaitGroup
	defer under.Wait()
	begin := time.Now()
	for n := range int(p.o.For.Seconds() * float64(p.o.Rate)) {
		at := begin.Add(time.Duration(n) * time.Second / time.Duration(p.o.Rate))
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Until(at)):
		}
		p.slots <- struct{}{}
		under.Go(func() {
			defer func() { <-p.slots }()
			p.one(ctx, n)
		})
	}
}

// one places an order. One in fifty cannot be paid, so that this way is under load too.
func (p *placer) one(ctx context.Context, n int) {
	amount := fmt.Sprintf("%d.%02d", 1+n%900, n%100)
	if n%50 == 49 {
		amount = "10000.01"
	}
	body := fmt.Sprintf(`{"userId": %d, "amount": %q, "currency": "EUR", "items": [{"sku": "SKU-%d", "quantity": 1}, {"sku": "SKU-%d", "quantity": 2}]}`,
		1+n%1000, amount, n%500, (n*7+1)%500)
	sent := time.Now()
	no, err := p.post(ctx, fmt.Sprintf("%s-%d", p.run, n), body)
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.refused++
		p.lastError = err
		return
	}
	p.placed++
	p.watch.add(no, sent, time.Now())
}

func (p *placer) post(ctx context.Context, key, body string) (orderNo string, err error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+p.o.Address+"/orders", bytes.NewReader([]byte(body)))
	if err != nil {
		return "", err
	}
	r.Header.Set("Idempotency-Key", key)
	resp, err := p.client.Do(r)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return "", err
	}
	if resp.StatusCode != http.StatusCreated {
		return "", fmt.Errorf("%s: %s", resp.Status, text)
	}
	var answer struct {
		OrderNo string `json:"orderNo"`
	}
	err = json.Unmarshal(text, &answer)
	return answer.OrderNo, err
}
