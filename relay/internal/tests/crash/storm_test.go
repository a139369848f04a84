//go:build unix

package crash

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// hit is one fault of a storm. All of it is drawn before it strikes, so that a seed deals the same blows again.
type hit struct {
	kind  string
	who   int           // which process
	lasts time.Duration // of a pause, a hole, a delay
	pause time.Duration // before what was ended comes back
	after time.Duration // since the blow before it
}

// What may strike a part, each as often as it stands here. Producers know no Kafka.
var (
	databaseBlows = []string{"kill", "kill", "kill", "term", "term", "freeze", "freeze", "db-cut", "db-cut", "db-hole", "db-mute", "db-slow"}
	partBlows     = slices.Concat(databaseBlows, []string{"kafka-cut", "kafka-cut", "kafka-hole", "kafka-mute", "kafka-slow"})
)

// replayOne: in place of one blow in so many a person replays what is dead, as far as that goes in a moment.
const replayOne = 25

// storm strikes the parts of a chain, several at a time, each by one blow at a time.
type storm struct {
	*chain
	rng  *rand.Rand
	busy []atomic.Bool // by part; the last one is the person who replays
	over chan struct{}

	mu    sync.Mutex
	dealt map[string]int
	story []string
}

func newStorm(c *chain, seed uint64) *storm {
	return &storm{chain: c, rng: rand.New(rand.NewPCG(seed, 0)), busy: make([]atomic.Bool, len(c.parts())+1),
		over: make(chan struct{}), dealt: map[string]int{}}
}

func (s *storm) draw() hit {
	parts := len(s.busy) - 1
	h := hit{who: s.rng.IntN(parts), after: 200*time.Millisecond + time.Duration(s.rng.Int64N(int64(600*time.Millisecond)))}
	deck := partBlows
	if h.who < chainProducers {
		deck = databaseBlows
	}
	h.kind = deck[s.rng.IntN(len(deck))]
	h.lasts = 300*time.Millisecond + time.Duration(s.rng.Int64N(int64(8*time.Second)))
	if h.kind == "freeze" { // longer than a session
		h.lasts = sessionTimeout + time.Second + h.lasts/4
	}
	h.pause = time.Duration(s.rng.Int64N(int64(2 * time.Second)))
	if s.rng.IntN(replayOne) == 0 {
		h.kind, h.who = "replay", parts
	}
	return h
}

// rage deals blows for so long and returns when the last one is over.
func (s *storm) rage(t *testing.T, lasts time.Duration) {
	began := time.Now()
	var all sync.WaitGroup
	defer all.Wait()
	defer close(s.over)
	for !t.Failed() {
		h := s.draw()
		time.Sleep(h.after)
		if time.Since(began) > lasts {
			return
		}
		if !s.busy[h.who].CompareAndSwap(false, true) {
			continue // still under the blow before
		}
		s.note(h, time.Since(began))
		all.Go(func() {
			defer s.busy[h.who].Store(false)
			s.strike(t, h)
		})
	}
}

func (s *storm) note(h hit, at time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dealt[h.kind]++
	whom := "letters"
	if h.who < len(s.parts()) {
		whom = s.parts()[h.who].name
	}
	s.story = append(s.story, fmt.Sprintf("%6.1fs %s %s %s/%s", at.Seconds(), h.kind, whom, h.lasts.Round(time.Millisecond), h.pause.Round(time.Millisecond)))
}

func (s *storm) strike(t *testing.T, h hit) {
	if h.kind == "replay" {
		_, _ = s.deadLetters(h.lasts/4, "replay", "--all", "--yes") // whatever it comes to; it may be killed on its way
		return
	}
	p := s.parts()[h.who]
	if !p.alive() {
		t.Errorf("%s ended by itself with %s:\n%s", p.name, p.run.Load().Cmd.ProcessState, p.tail(10))
		p.start(t)
	}
	switch h.kind {
	case "kill":
		p.kill()
		s.wait(h.pause)
		p.start(t)
	case "term":
		s.stop(t, p)
		s.wait(h.pause)
		p.start(t)
	case "freeze":
		p.signal(syscall.SIGSTOP)
		s.wait(h.lasts)
		p.signal(syscall.SIGCONT)
	default:
		way := p.db
		if strings.HasPrefix(h.kind, "kafka-") {
			way = p.kafka
		}
		way.harm(h.kind, h.lasts, h.lasts/20, s.wait)
	}
}

// wait lets a blow last, until the storm is over.
func (s *storm) wait(d time.Duration) {
	select {
	case <-time.After(d):
	case <-s.over:
	}
}

// String counts the blows by kind.
func (s *storm) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var said []string
	sum := 0
	for _, kind := range slices.Sorted(maps.Keys(s.dealt)) {
		said = append(said, fmt.Sprintf("%s %d", kind, s.dealt[kind]))
		sum += s.dealt[kind]
	}
	return fmt.Sprintf("%d blows (%s)", sum, strings.Join(said, ", "))
}
