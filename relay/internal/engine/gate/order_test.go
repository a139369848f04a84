package gate

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// outbox is the simplest relay that can use a gate, through its exported methods only. Its model is one rule: a row is
// published only when every earlier row of its key has been published or discarded.
type outbox struct {
	t     *testing.T
	rand  *rand.Rand
	gate  *Gate
	rows  []*outboxRow
	queue []*Event // Read, and not sent yet.
	seq   uint64

	intrudes bool // Other software writes while the relay reads.
}

type outboxRow struct {
	BlockingRow
	discarded bool
}

func (r *outboxRow) done() bool   { return r.State == Sent || r.discarded }
func (r *outboxRow) blocks() bool { return !r.done() && r.State != New }

func (o *outbox) row(id RowID) *outboxRow {
	return o.rows[slices.IndexFunc(o.rows, func(r *outboxRow) bool { return r.Row == id })]
}

func (o *outbox) insert() {
	id, key := RowID(strconv.Itoa(len(o.rows)+1)), strconv.Itoa(o.rand.IntN(3))
	o.rows = append(o.rows, &outboxRow{BlockingRow: BlockingRow{Row: id, Key: key, State: New}})
}

// intrude adds rows that the current read has not seen. The last has failed, and the relay learns of that one at once.
func (o *outbox) intrude() {
	for range 3 {
		o.insert()
	}
	last := o.rows[len(o.rows)-1]
	last.State = Failed
	o.gate.AddBarriers([]BlockingRow{last.BlockingRow})
}

// restart loses all memory, and rebuilds the gate from the table. Meanwhile other software may fail any unsent row.
func (o *outbox) restart() {
	o.gate, o.queue = NewGate(Options{}), nil
	for _, r := range o.rows {
		if r.State == New && o.rand.IntN(8) == 0 {
			r.State = []State{Failed, Dead}[o.rand.IntN(2)]
		}
		if r.blocks() {
			o.gate.AddBarriers([]BlockingRow{r.BlockingRow})
		}
	}
}

func (o *outbox) read() {
	checked := o.gate.RowsToCheck(100)
	o.gate.Checked(checked, slices.DeleteFunc(slices.Clone(checked), func(id RowID) bool { return !o.row(id).blocks() }))

	s, limit := o.gate.Snapshot(false), 1+o.rand.IntN(4)
	var evs []*Event
	for _, r := range o.rows {
		due := r.State == New || r.State == Failed
		behindHead := slices.ContainsFunc(s.Blocked, func(b KeyRow) bool { return b.Key == r.Key && b.Row != r.Row })
		if due && !behindHead && !slices.Contains(s.Skip, r.Row) && len(evs) < limit {
			o.seq++
			evs = append(evs, &Event{Row: r.Row, Key: &r.Key, State: r.State, Seq: o.seq})
		}
	}
	if o.intrudes && o.rand.IntN(8) == 0 {
		o.intrude()
	}
	o.gate.ApplyBarriers(evs, len(evs) < limit)
	o.gate.Admit(evs)
	o.queue = append(o.queue, evs...)
}

// send gives the next event the outcome, if the gate lets it through.
func (o *outbox) send(outcome State) {
	if len(o.queue) == 0 {
		return
	}
	e := o.queue[0]
	o.queue = o.queue[1:]
	if !o.gate.MaySend(e) || outcome == New || outcome != Sent && !o.gate.MayFail(e) {
		o.gate.BlockReturning(e)
		o.gate.Return(e)
		return
	}
	oldest := o.rows[slices.IndexFunc(o.rows, func(r *outboxRow) bool { return r.Key == *e.Key && !r.done() })]
	require.Equal(o.t, oldest.Row, e.Row, "an event overtook an earlier one of its key")
	if outcome != Sent {
		o.gate.BlockFailed(e, outcome)
	}
	oldest.State = outcome
	o.gate.Settle(e, outcome)
}

// repair is an operator who retries or discards the dead rows.
func (o *outbox) repair() {
	for _, r := range o.rows {
		if r.State != Dead || r.discarded {
			continue
		}
		if r.discarded = o.rand.IntN(2) == 0; !r.discarded {
			r.State = Failed
		}
	}
}

func TestGate_KeepsKeysInOrderAcrossFailuresAndRestarts(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(tier.Seed(t), 0))
	for range 300 {
		o := &outbox{t: t, rand: random, gate: NewGate(Options{}), intrudes: true}
		succeed := func() { o.send(Sent) }
		fail := func() { o.send([]State{New, Failed, Dead}[random.IntN(3)]) }
		steps := []func(){o.insert, o.insert, o.read, o.read, succeed, succeed, fail, fail, o.repair, o.restart}
		for range 150 {
			steps[random.IntN(len(steps))]()
		}

		// Once the failures stop, every row is published and the gate keeps nothing.
		o.intrudes = false
		for range 4*len(o.rows) + 10 {
			o.repair()
			o.read()
			for len(o.queue) > 0 {
				succeed()
			}
		}
		require.False(t, slices.ContainsFunc(o.rows, func(r *outboxRow) bool { return !r.done() }), o.gate.Dump())
		require.Empty(t, o.gate.Dump())
	}
}
