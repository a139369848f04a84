package gate

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// gateModel drives a gate as reader, sender and settler do, over a table that is scanned by a cursor:
// what the cursor has passed comes again only when the gate says so. The model knows what each row has
// been through, and holds that no row is handed over before all earlier rows of its key are done.
type gateModel struct {
	g    *Gate
	rows []*modelRow // by id - 1
	at   int         // the cursor: rows before it were looked at
	due  map[RowID]bool

	reading *Snapshot // a Fetch under way, with what it will answer
	answer  []Event
	back    func() // undoes the reading in the table when the Fetch fails
	batches [][]Event
	late    []*Event
	marks   []mark
	reads   uint64
	now     time.Time
}

type modelRow struct {
	id    RowID
	key   string
	state State
	held  bool // DEAD and not discarded
}

// mark is an outcome that is not in the table yet.
type mark struct {
	event *Event
	state State
}

const (
	modelTopic = "t"
	modelWait  = 3 * time.Second
)

func (m *gateModel) row(id RowID) *modelRow {
	n, _ := strconv.Atoi(string(id))
	return m.rows[n-1]
}

func (m *gateModel) write(t *rapid.T) {
	key := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "key")
	m.rows = append(m.rows, &modelRow{id: RowID(strconv.Itoa(len(m.rows) + 1)), key: key, state: New})
}

// startRead takes the snapshots of gate and table.
func (m *gateModel) startRead(t *rapid.T) {
	if m.reading != nil {
		t.Skip("one Fetch at a time")
	}
	headsOnly := rapid.IntRange(0, 9).Draw(t, "heads only") == 0
	m.g.ExpireWaits(m.now)
	f := new(m.g.Snapshot(headsOnly))
	wasAt, wasDue := m.at, map[RowID]bool{}
	for id := range m.due {
		wasDue[id] = true
	}
	m.reading, m.back = f, func() { m.at, m.due = wasAt, wasDue }
	limit := rapid.IntRange(1, 4).Draw(t, "limit")
	for _, b := range f.Reopened {
		head, _ := strconv.Atoi(string(b.Row))
		for i := head - 1; i < m.at; i++ {
			if m.rows[i].key == b.Key {
				m.due[m.rows[i].id] = true
			}
		}
	}
	blocked := map[string]RowID{}
	for _, b := range f.Blocked {
		_, twice := blocked[b.Key]
		require.False(t, twice, "a key is named once")
		blocked[b.Key] = b.Row
	}
	for i, r := range m.rows {
		if len(m.answer) == limit {
			break
		}
		head, isBlocked := blocked[r.key]
		isHead := isBlocked && head == r.id
		if i >= m.at {
			if headsOnly && !isHead {
				continue
			}
			m.at = i + 1
		} else if !m.due[r.id] && r.state != Failed {
			continue
		}
		if isBlocked && !isHead || headsOnly && !isHead || slices.Contains(f.Skip, r.id) {
			continue // a blocked row is passed over
		}
		if r.state == New || r.state == Failed {
			delete(m.due, r.id)
			key := r.key
			m.answer = append(m.answer, Event{Row: r.id, Key: &key, State: r.state})
		}
	}
}

func (m *gateModel) endRead(t *rapid.T) {
	if m.reading == nil {
		t.Skip("no Fetch under way")
	}
	f, evs := m.reading, m.answer
	m.reading, m.answer = nil, nil
	if rapid.IntRange(0, 5).Draw(t, "the Fetch fails") == 0 {
		m.back()
		m.g.Restore(*f)
		return
	}
	for i := range evs {
		m.reads++
		evs[i].Seq = m.reads
	}
	m.g.Admit(pointers(evs))
	if len(evs) > 0 {
		m.batches = append(m.batches, evs)
	}
}

// send is what the sender does with one batch.
func (m *gateModel) send(t *rapid.T) {
	if len(m.batches) == 0 {
		t.Skip("no batch")
	}
	evs := m.batches[0]
	m.batches = m.batches[1:]
	refused := map[string]bool{}
	var failed []*Event
	for i := range evs {
		e := &evs[i]
		if !m.g.MaySend(e) {
			m.returnUnsent(e)
			continue
		}
		m.mayBeSent(t, e, evs)
		how := rapid.IntRange(0, 9).Draw(t, "result")
		switch {
		case refused[*e.Key]:
			failed = append(failed, e)
		case how < 5:
			m.settle(e, Sent)
		case how < 7:
			refused[*e.Key] = true // what is late holds the rest of its key in the partition
			m.g.BlockLate(e)
			m.late = append(m.late, e)
		default:
			refused[*e.Key] = true
			failed = append(failed, e)
		}
	}
	for _, e := range failed {
		m.fail(t, e)
	}
}

// mayBeSent holds the order: all earlier rows of the key are done, or in the same Write before it.
func (m *gateModel) mayBeSent(t *rapid.T, e *Event, batch []Event) {
	for _, r := range m.rows {
		if r.id == e.Row {
			return
		}
		with := slices.ContainsFunc(batch, func(o Event) bool { return o.Row == r.id && o.Seq < e.Seq })
		acked := slices.ContainsFunc(m.marks, func(s mark) bool { return s.event.Row == r.id && s.state == Sent })
		if r.key == *e.Key && !with && !acked && (r.state == New || r.state == Failed || r.state == Dead && r.held) {
			t.Fatalf("row %s of key %s is handed over, row %s is %s", e.Row, r.key, r.id, r.state)
		}
	}
}

func (m *gateModel) fail(t *rapid.T, e *Event) {
	switch how := rapid.IntRange(0, 4).Draw(t, "failure"); {
	case !m.g.MayFail(e) || how == 4:
		m.returnUnsent(e) // behind a blocker, or held by the sink
	case how == 3:
		m.g.BlockUnavailable(e, modelTopic, m.now.Add(modelWait))
		m.returnUnsent(e)
	case how == 2:
		m.g.BlockFailed(e, Dead)
		m.settle(e, Dead)
	default:
		m.g.BlockFailed(e, Failed)
		m.settle(e, Failed)
	}
}

func (m *gateModel) returnUnsent(e *Event) {
	m.g.BlockReturning(e)
	m.g.Return(e)
}

func (m *gateModel) settle(e *Event, s State) {
	m.marks = append(m.marks, mark{event: e, state: s})
}

func (m *gateModel) lateAnswer(t *rapid.T) {
	if len(m.late) == 0 {
		t.Skip("nothing is late")
	}
	i := rapid.IntRange(0, len(m.late)-1).Draw(t, "which")
	e := m.late[i]
	m.late = slices.Delete(m.late, i, i+1)
	if rapid.Bool().Draw(t, "acknowledged") {
		m.settle(e, Sent)
	} else {
		m.fail(t, e)
	}
	m.g.TopicResponded(modelTopic)
}

// mark writes the oldest outcome; its reply may be lost, and then the row is not as read when the
// outcome is written again.
func (m *gateModel) mark(t *rapid.T) {
	if len(m.marks) == 0 {
		t.Skip("nothing to settle")
	}
	s := m.marks[0]
	m.marks = m.marks[1:]
	r := m.row(s.event.Row)
	r.state, r.held = s.state, s.state == Dead && !m.g.opts.SkipDead
	if rapid.IntRange(0, 4).Draw(t, "the reply is lost") == 0 {
		m.g.SettleLost(s.event, s.state)
	} else {
		m.g.Settle(s.event, s.state)
	}
}

// act is an operator who discards or retries a dead row.
func (m *gateModel) act(t *rapid.T) {
	for _, r := range m.rows {
		if r.state == Dead && r.held {
			r.held = false
			if rapid.Bool().Draw(t, "retry") {
				r.state = Failed
			}
			return
		}
	}
	t.Skip("nothing is dead")
}

func (m *gateModel) ask(*rapid.T) {
	asked := m.g.RowsToCheck(1000)
	still := slices.DeleteFunc(slices.Clone(asked), func(id RowID) bool {
		r := m.row(id)
		return r.state != Failed && !(r.state == Dead && r.held)
	})
	m.g.Checked(asked, still)
}

func (m *gateModel) wait(*rapid.T) { m.now = m.now.Add(modelWait / 2) }

// check holds what must be true of the gate between any two steps.
func (m *gateModel) check(t *rapid.T) {
	blockedKeys := 0
	for key, k := range m.g.keys {
		busy := 0
		for row := range m.g.inFlight {
			if m.row(row).key == key {
				busy++
			}
		}
		require.Equal(t, busy, k.inFlight, "busy rows of key %s", key)
		require.Equal(t, k.reopened, slices.Contains(m.g.reopened, key))
		require.False(t, k.blocked && k.reopened)
		require.True(t, k.blocked || len(k.blockers) == 0, "an open key has no blockers")
		require.True(t, k.blocked || k.inFlight > 0 || k.reopened, "key %s is kept for nothing", key)
		require.True(t, slices.IsSortedFunc(k.blockers, func(a, b blocker) int { return int(a.seq) - int(b.seq) }))
		if k.blocked {
			blockedKeys++
		}
	}
	require.Equal(t, blockedKeys, m.g.blockedKeys)
}

// TestGate_Model runs random histories of reading, sending and settling against the gate.
func TestGate_Model(t *testing.T) {
	t.Parallel()
	for _, onDead := range []string{"hold", "skip"} {
		t.Run(onDead, func(t *testing.T) {
			t.Parallel()
			rapid.Check(t, func(t *rapid.T) {
				m := &gateModel{g: NewGate(Options{SkipDead: onDead == "skip"}), due: map[RowID]bool{}, now: time.Unix(0, 0)}
				t.Repeat(map[string]func(*rapid.T){
					"write": m.write, "write more": m.write, "start read": m.startRead, "end read": m.endRead, "send": m.send,
					"late answer": m.lateAnswer, "mark": m.mark, "mark more": m.mark, "act": m.act, "ask": m.ask, "wait": m.wait, "": m.check,
				})
				m.finish(t)
			})
		})
	}
}

// finish lets everything succeed: all rows must be sent or given up, and the gate must be empty.
func (m *gateModel) finish(t *rapid.T) {
	for range 10 * (len(m.rows) + 10) {
		m.now = m.now.Add(modelWait)
		if m.reading == nil {
			m.startReadAll()
		}
		evs := m.answer
		m.reading, m.answer = nil, nil
		for i := range evs {
			m.reads++
			evs[i].Seq = m.reads
		}
		m.g.Admit(pointers(evs))
		m.batches = append(m.batches, evs)
		for _, batch := range m.batches {
			for i := range batch {
				if e := &batch[i]; m.g.MaySend(e) {
					m.mayBeSent(t, e, batch)
					m.settle(e, Sent)
				} else {
					m.returnUnsent(e)
				}
			}
		}
		m.batches = nil
		for _, e := range m.late {
			m.settle(e, Sent)
		}
		m.late = nil
		for _, s := range m.marks {
			r := m.row(s.event.Row)
			r.state = s.state
			m.g.Settle(s.event, s.state)
		}
		m.marks = nil
		for _, r := range m.rows {
			r.held = false
		}
		m.ask(t)
	}
	for _, r := range m.rows {
		require.True(t, r.state == Sent || r.state == Dead, "row %s of key %s is %s", r.id, r.key, r.state)
	}
	require.Empty(t, m.g.keys)
	require.True(t, m.g.Idle())
}

func (m *gateModel) startReadAll() {
	m.g.ExpireWaits(m.now)
	f := new(m.g.Snapshot(false))
	m.reading = f
	for _, b := range f.Reopened {
		head, _ := strconv.Atoi(string(b.Row))
		for i := head - 1; i < m.at; i++ {
			if m.rows[i].key == b.Key {
				m.due[m.rows[i].id] = true
			}
		}
	}
	for i, r := range m.rows {
		seen := i < m.at && !m.due[r.id] && r.state != Failed
		m.at = max(m.at, i+1)
		j := slices.IndexFunc(f.Blocked, func(b KeyRow) bool { return b.Key == r.key })
		if seen || slices.Contains(f.Skip, r.id) || j >= 0 && f.Blocked[j].Row != r.id {
			continue
		}
		if r.state == New || r.state == Failed {
			delete(m.due, r.id)
			key := r.key
			m.answer = append(m.answer, Event{Row: r.id, Key: &key, State: r.state})
		}
	}
}

func pointers(evs []Event) []*Event {
	out := make([]*Event, len(evs))
	for i := range evs {
		out[i] = &evs[i]
	}
	return out
}
