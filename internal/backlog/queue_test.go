package backlog

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// model is the list of unfinished items, beside the queue that is compared with it.
type model struct {
	*testing.T
	*rand.Rand
	q     *Queue
	now   time.Time
	open  []*Item
	taken []Run
}

func (m *model) take() {
	m.q.Advance(m.now)
	limit, adding := 1+m.IntN(8), m.IntN(4) == 0
	var items []*Item
	for _, run := range m.q.Take(limit, 1+m.IntN(3), adding) {
		ofKey := slices.DeleteFunc(slices.Clone(m.open), func(it *Item) bool { return it.Record.Key[0] != run.Items[0].Record.Key[0] })
		if !slices.Equal(run.Items, ofKey[:len(run.Items)]) || slices.ContainsFunc(m.taken, func(r Run) bool { return r.Items[0] == ofKey[0] }) {
			m.Fatal("a run is not the front of a free key")
		}
		m.taken, items = append(m.taken, run), append(items, run.Items...)
	}
	for _, it := range items {
		if len(items) > limit || it.Due.After(m.now) || it.Solo && (adding || len(items) > 1) {
			m.Fatalf("took %+v among %d items", it, len(items))
		}
	}
}

func (m *model) giveBack() {
	i := m.IntN(len(m.taken))
	run := m.taken[i]
	done := m.IntN(len(run.Items) + 1)
	for n, it := range run.Items {
		if it.Done, it.Solo = n < done, m.IntN(3) == 0; m.IntN(3) == 0 {
			it.Due = m.now.Add(time.Duration(m.IntN(50)))
		}
	}
	m.q.Return(run)
	m.taken, m.open = slices.Delete(m.taken, i, i+1), slices.DeleteFunc(m.open, func(it *Item) bool { return it.Done })
}

func TestQueue_KeepsItsInvariantsAndDrains(t *testing.T) {
	const records = 200
	for seed := range uint64(50) {
		m, next := &model{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), q: New(false), now: time.Unix(1, 0)}, int64(0)
		for range 50 * records {
			switch m.now = m.now.Add(1); {
			case next < records && m.IntN(3) == 0:
				m.open = append(m.open, NewItem(&kgo.Record{Offset: next, Key: []byte{byte(m.IntN(6))}}))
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
