package backlog

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// model is the list of unfinished deliveries, beside the queue that is compared with it.
type model struct {
	*testing.T
	*rand.Rand
	q     *Backlog
	now   time.Time
	open  []*Delivery
	taken []Run
}

func (m *model) take() {
	m.q.Advance(m.now)
	limit, adding := 1+m.IntN(8), m.IntN(4) == 0
	var deliveries []*Delivery
	for _, run := range m.q.Take(limit, 1+m.IntN(3), adding) {
		ofKey := slices.DeleteFunc(slices.Clone(m.open), func(it *Delivery) bool { return it.Record.Key[0] != run.Deliveries[0].Record.Key[0] })
		if !slices.Equal(run.Deliveries, ofKey[:len(run.Deliveries)]) || slices.ContainsFunc(m.taken, func(r Run) bool { return r.Deliveries[0] == ofKey[0] }) {
			m.Fatal("a run is not the front of a free key")
		}
		m.taken, deliveries = append(m.taken, run), append(deliveries, run.Deliveries...)
	}
	for _, it := range deliveries {
		if len(deliveries) > limit || it.Due.After(m.now) || it.Solo && (adding || len(deliveries) > 1) {
			m.Fatalf("took %+v among %d deliveries", it, len(deliveries))
		}
	}
}

func (m *model) giveBack() {
	i := m.IntN(len(m.taken))
	run := m.taken[i]
	done := m.IntN(len(run.Deliveries) + 1)
	for n, it := range run.Deliveries {
		if it.Done, it.Solo = n < done, m.IntN(3) == 0; m.IntN(3) == 0 {
			it.Due = m.now.Add(time.Duration(m.IntN(50)))
		}
	}
	m.q.Return(run)
	m.taken, m.open = slices.Delete(m.taken, i, i+1), slices.DeleteFunc(m.open, func(it *Delivery) bool { return it.Done })
}

func TestQueue_KeepsItsInvariantsAndDrains(t *testing.T) {
	const records = 200
	for seed := range uint64(50) {
		m, next := &model{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), q: New(false), now: time.Unix(1, 0)}, int64(0)
		for range 50 * records {
			switch m.now = m.now.Add(1); {
			case next < records && m.IntN(3) == 0:
				m.open = append(m.open, NewDelivery(&kgo.Record{Offset: next, Key: []byte{byte(m.IntN(6))}}))
				m.q.Push(m.open[len(m.open)-1])
				next++
			case len(m.taken) > 0 && m.IntN(2) == 0:
				m.giveBack()
			default:
				m.take()
			}
			if len(m.open) > 0 && m.q.Offset() != m.open[0].Record.Offset {
				t.Fatalf("seed %d: offset %d, oldest unfinished %d", seed, m.q.Offset(), m.open[0].Record.Offset)
			}
		}
		if m.q.Offset() != records || m.q.Bytes != 0 || m.q.Unfinished != 0 || len(m.q.keys) != 0 {
			t.Fatalf("seed %d: not drained: %+v", seed, m.q)
		}
	}
}
