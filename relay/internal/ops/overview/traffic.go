package overview

import (
	"maps"
	"math"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

// The history has one Point per Step and covers Window.
const (
	Step   = 2 * time.Second
	Window = 5 * time.Minute

	maxPoints = int(Window / Step)
	maxTopics = ops.MaxTopics
)

// Point is what was published in the Step that ended at Time.
type Point struct {
	Time   time.Time `json:"time"`
	Sent   float64   `json:"sent_per_second"`
	Failed float64   `json:"failed_per_second"`
	P50    *float64  `json:"latency_p50_seconds"` // nil if nothing was sent
	P99    *float64  `json:"latency_p99_seconds"`
}

// Traffic keeps a relay's recent throughput and latency in memory. It needs no timer: each call closes the steps
// that have ended since the last one.
type Traffic struct {
	mu           sync.Mutex
	points       []Point
	start        time.Time // of the open step
	sent, failed int
	latency      histogram
	topics       map[string]bool
	others       map[int64]Point // of the other relays, by step
}

// NewTraffic returns a history that starts now.
func NewTraffic() *Traffic {
	return &Traffic{start: time.Now(), topics: map[string]bool{}, others: map[int64]Point{}}
}

// Sent implements hooks.Observer.
func (t *Traffic) Sent(_ *event.Event, r event.Receipt, commitToAck, sendToAck time.Duration) {
	t.mu.Lock()
	t.advance()
	t.sent++
	t.latency.add(max(commitToAck, sendToAck)) // commitToAck is 0 without a created_at column
	t.addTopic(r.Topic)
	t.mu.Unlock()
}

// Failed implements hooks.Observer.
func (t *Traffic) Failed(*event.Event, *event.Failure, event.State) {
	t.mu.Lock()
	t.advance()
	t.failed++
	t.mu.Unlock()
}

func (t *Traffic) advance() {
	for elapsed := time.Since(t.start); elapsed >= Step; elapsed -= Step {
		t.start = t.start.Add(Step)
		p := Point{Time: t.start.UTC().Truncate(time.Millisecond), Sent: float64(t.sent) / Step.Seconds(), Failed: float64(t.failed) / Step.Seconds()}
		if t.sent > 0 {
			p.P50, p.P99 = new(t.latency.quantile(.5, t.sent)), new(t.latency.quantile(.99, t.sent))
		}
		t.points = append(t.points[max(0, len(t.points)+1-maxPoints):], p)
		t.sent, t.failed, t.latency = 0, 0, histogram{}
		if idle := (elapsed - Step - Window).Truncate(Step); idle > 0 { // these steps would not be kept
			t.start, elapsed = t.start.Add(idle), elapsed-idle
		}
	}
}

func (t *Traffic) history() []Point {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance()
	if t.forgetOthers(); len(t.others) == 0 {
		return append([]Point{}, t.points...)
	}
	return t.combined()
}

func (t *Traffic) addTopic(name string) {
	if !t.topics[name] && name != "" && len(t.topics) < maxTopics {
		t.topics[strings.Clone(name)] = true // the name may share memory with its row
	}
}

// mergeTopics adds to the topics that the relay has published to, and returns them all.
func (t *Traffic) mergeTopics(names []string) []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, name := range names {
		t.addTopic(name)
	}
	return slices.Sorted(maps.Keys(t.topics))
}

// histogram counts durations by their four leading bits, so a bucket's midpoint is within 7% of its values.
type histogram [64][8]uint32

func (h *histogram) add(d time.Duration) {
	n := uint64(max(d, time.Microsecond))
	shift := bits.Len64(n) - 4
	h[shift][n>>shift&7]++
}

// quantile returns seconds. total is the number of durations added.
func (h *histogram) quantile(q float64, total int) float64 {
	rank := int(math.Ceil(q * float64(total)))
	for shift := range h {
		for i, n := range h[shift] {
			if rank -= int(n); rank <= 0 {
				return math.Ldexp(8.5+float64(i), shift) / float64(time.Second)
			}
		}
	}
	return 0
}
