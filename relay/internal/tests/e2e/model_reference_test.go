package e2e

import (
	"fmt"
	"slices"
)

// The states of an event, as events list names them.
const (
	modelNew       = "NEW"
	modelFailed    = "FAILED" // due again, after a retry or a replay
	modelDead      = "DEAD"
	modelDiscarded = "DISCARDED"
	modelSent      = "SENT"
)

type modelEvent struct {
	n      int // counts from 1, in the order of writing
	key    string
	large  bool // Kafka rejects it while the size limit applies
	replay bool // its next record has the replay header
	state  string
}

func (e *modelEvent) String() string { return fmt.Sprint("e", e.n) }

// model is what an outbox should do. It knows no table, database or mode, because none of them may make a difference.
type model struct {
	written int
	rows    []*modelEvent       // oldest first
	topic   map[string][]string // committed records by key, as recordName spells them
	newest  map[string]int      // the newest event of each key that has a record
}

func newModel() *model { return &model{topic: map[string][]string{}, newest: map[string]int{}} }

func recordName(event string, replay bool) string {
	if replay {
		return event + "(replay)"
	}
	return event
}

func (m *model) write(key string, large bool) *modelEvent {
	m.written++
	e := &modelEvent{n: m.written, key: key, large: large, state: modelNew}
	m.rows = append(m.rows, e)
	return e
}

// drain publishes each key's unsent events, oldest first, up to its first dead one. It returns the number of records.
func (m *model) drain(limited bool) (published int) {
	blocked := map[string]bool{}
	for _, e := range m.rows {
		switch {
		case blocked[e.key], e.state == modelSent, e.state == modelDiscarded:
		case e.state == modelDead, e.large && limited:
			e.state, blocked[e.key] = modelDead, true
		default:
			m.send(e)
			published++
		}
	}
	return published
}

func (m *model) send(e *modelEvent) {
	e.state, m.newest[e.key] = modelSent, max(m.newest[e.key], e.n)
	m.topic[e.key] = append(m.topic[e.key], recordName(e.String(), e.replay))
}

func (m *model) retry(events []*modelEvent) {
	for _, e := range events {
		e.state = modelFailed
	}
}

func (m *model) discard(e *modelEvent) { e.state = modelDiscarded }

func (m *model) replay(events []*modelEvent) {
	for _, e := range events {
		e.state, e.replay = modelFailed, true
	}
}

// prune deletes the rows whose retention has passed. A dead row blocks its key, so only a discarded one expires.
func (m *model) prune(sent, dead bool) {
	m.rows = slices.DeleteFunc(m.rows, func(e *modelEvent) bool {
		return sent && e.state == modelSent || dead && e.state == modelDiscarded
	})
}

func (m *model) inState(state string) []*modelEvent {
	return slices.DeleteFunc(slices.Clone(m.rows), func(e *modelEvent) bool { return e.state != state })
}

// overtaken reports whether a newer event of the same key is published.
func (m *model) overtaken(e *modelEvent) bool { return m.newest[e.key] > e.n }

// observation is what an operator and a consumer see after a drain.
type observation struct {
	Topic  map[string][]string
	States []string       // from events list, such as e1=SENT
	Counts map[string]int // from status
	Rows   []string       // in the outbox table
}

func (m *model) observe() observation {
	o := observation{Topic: m.topic}
	blocked := map[string]bool{}
	for _, e := range m.rows {
		o.States, o.Rows = append(o.States, e.String()+"="+e.state), append(o.Rows, e.String())
		if e.state == modelDead || e.state == modelFailed {
			blocked[e.key] = true
		}
	}
	o.Counts = map[string]int{
		"new": len(m.inState(modelNew)), "failed": len(m.inState(modelFailed)), "dead": len(m.inState(modelDead)),
		"sending": 0, "unknown_status": 0, "blocked_keys": len(blocked),
	}
	return o
}
