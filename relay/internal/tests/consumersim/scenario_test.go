//go:build synctests

package consumersim

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/postrider/postrider/inbox/consumer"
)

// scenario is what a seed draws.
type scenario struct {
	deployment
	seed       uint64
	partitions int32
	keys       int
	events     int
	repeats    int // of them the producer writes so many twice
	slots      int // consumers side by side
	span       time.Duration
	session    time.Duration
	revoke     time.Duration
	policy     consumer.Policy
	retries    int // retry topics
	batch      int
	atOnce     bool // the handler gets a batch in one call
	statements bool // the handler says what is to be written, and all goes in one go
	concurrent int
	attempts   int
	static     bool

	cutRate, delayRate float64 // of requests
	failRate           float64 // of statements, and commits whose answer is lost
	refuseRate         float64 // of letters
	trouble            map[string]trouble
}

// trouble is what a handler has with an event.
type trouble struct {
	kind  troubleKind
	times int           // that it happens
	takes time.Duration // to handle it
}

type troubleKind int

const (
	passing troubleKind = iota
	permanent
	panics
	late // fails after it has written
)

func eventID(n int) string { return fmt.Sprintf("e%d", n) }

func newScenario(seed uint64) scenario {
	r := rand.New(rand.NewPCG(seed, 11))
	s := scenario{
		seed: seed, partitions: 1 + r.Int32N(4), keys: 1 + r.IntN(8), events: 40 + r.IntN(80), repeats: r.IntN(5),
		slots: 1 + r.IntN(3), span: time.Duration(15+r.IntN(30)) * time.Second,
		session: time.Duration(1+r.IntN(5)) * time.Second, revoke: time.Duration(100+r.IntN(4000)) * time.Millisecond,
		policy: consumer.Policy(r.IntN(3)), batch: 1, concurrent: 1 + r.IntN(4), attempts: 1 + r.IntN(3),
		static: r.IntN(5) == 0, trouble: map[string]trouble{},
	}
	if r.IntN(2) == 0 {
		s.batch, s.atOnce = 2+r.IntN(20), seed%2 == 0
	}
	s.statements = !s.atOnce && seed%3 == 0
	if s.policy != consumer.Hold && r.IntN(2) == 0 {
		s.retries = 1 + r.IntN(2)
	}
	if r.IntN(3) > 0 {
		s.cutRate, s.delayRate = r.Float64()*0.03, r.Float64()*0.05
	}
	if r.IntN(3) > 0 {
		s.failRate = r.Float64() * 0.03
	}
	if r.IntN(3) > 0 {
		s.refuseRate = r.Float64() * 0.5
	}
	share := r.Float64() * 0.2
	for n := range s.events {
		t := trouble{takes: time.Duration(r.IntN(40)) * time.Millisecond}
		if r.IntN(60) == 0 {
			t.takes = time.Duration(r.Int64N(int64(2 * s.session)))
		}
		if r.Float64() < share {
			t.kind, t.times = troubleKind(r.IntN(4)), 1+r.IntN(8)
		}
		s.trouble[eventID(n)] = t
	}
	s.deployment = newDeployment(s)
	// Unlike a broker, the in-process coordinator expires members that are waiting for their join. A handler that outlasts the
	// session in every rebalance would therefore keep the group rebalancing for ever.
	if len(s.poison) > 0 {
		s.revoke = min(s.revoke, s.session/2)
	}
	return s
}
