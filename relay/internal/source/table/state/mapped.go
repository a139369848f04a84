package state

import (
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
)

// Mapped is a table that keeps the relay's failures in a companion table, which has the alias c. Its own columns count
// too, because other software and the plain layout write them.
type Mapped struct {
	Columns event.Columns
	Column  func(name string) string

	// Sent and Unsent are what the table's marker says. A row that meets neither is unknown.
	Sent, Unsent string
	// These test the status. Each is FALSE if the table has no value of its own for that state.
	Claimed, Failed, Dead string
}

// ShowsFailure is the condition under which the table itself shows an unsent row as failed, or FALSE. Unlike a plain
// table, it need not recognize a failure that cost no attempt, because the companion has those.
func (m Mapped) ShowsFailure() string {
	if cols := &m.Columns; m.Failed == "FALSE" && cols.RetryCount != "" && cols.NextRetryAt != "" {
		return counted(m.Column(cols.RetryCount))
	}
	return m.Failed
}

// ShowsDiscard is the condition under which the table itself shows a row as discarded, or FALSE. The plain layout records
// a discard there alone.
func (m Mapped) ShowsDiscard() string { return discarded(m.Dead, m.Columns.LastError, m.Column) }

// Name is Conditions.Name for a row that is joined with its companion row.
func (m Mapped) Name() string {
	stored := func(s event.State) string { return fmt.Sprintf("c.state = '%s'", s) }
	dead := m.Dead // A status goes before the companion, so that resetting it by SQL revives the event.
	if dead == "FALSE" {
		dead = stored(event.StateDead)
	}
	return Case(event.StateNew,
		Branch{m.Sent, event.StateSent},
		Branch{"(" + m.Unsent + ") IS NOT TRUE", event.StateUnknown},
		Branch{either(stored(event.StateDiscarded), m.ShowsDiscard()), event.StateDiscarded},
		Branch{dead, event.StateDead},
		Branch{m.Claimed, event.StateSending},
		Branch{either(stored(event.StateFailed), m.ShowsFailure()), event.StateFailed})
}
