package ops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

// The health of one outbox among several.
const (
	HealthDown    = "down"    // its table cannot be read, or its relay has failed
	HealthStalled = "stalled" // events wait and nothing moves
	HealthFailing = "failing" // it has dead, failed, unknown or postdated rows, or its relay or a declared consumer has a problem
	HealthOK      = "ok"
)

// Summary is one line of a list of outboxes. Its JSON form is public.
type Summary struct {
	Name             string      `json:"name"`
	Health           string      `json:"health"`
	Reason           *string     `json:"reason"`
	Waiting          event.Count `json:"waiting"`
	Failed           event.Count `json:"failed"`
	Dead             event.Count `json:"dead"`
	OldestPendingAge float64     `json:"oldest_pending_age_seconds"`
	StatesToRepair   []string    `json:"-"` // of the rows that make it unhealthy
	PublicReason     *string     `json:"-"` // It explains, to anyone, a problem that the counts do not show.
}

// Symptoms is what is known to be wrong with an outbox.
type Symptoms struct {
	Down, Stalled, Trouble string // each empty or a description
	UnknownRows            int64
	DatedAhead             bool
	Consumers              string // It is empty, or says what is wrong with the declared groups, without their names.
}

// DatedAhead reports whether an event will block its key for over a minute because of its date. Such events have no age
// yet, so nothing else shows that they are held up.
func DatedAhead(ctx context.Context, queue store.Queue, blockedKeys event.Count) (bool, error) {
	if blockedKeys.Value == 0 {
		return false, nil
	}
	return queue.SQL().AnyAhead(ctx, time.Minute)
}

// Summarize rates an outbox.
func Summarize(name string, n event.Counts, s Symptoms) Summary {
	var states, reasons []string
	for _, kind := range []struct {
		state  event.State
		rows   int64
		reason string
	}{
		{event.StateDead, n.Dead.Value, "dead events need an operator"},
		{event.StateFailed, n.Failed.Value, "failed events wait for a retry"},
		{event.StateUnknown, s.UnknownRows, "rows with an unknown status are never sent"},
	} {
		if kind.rows > 0 {
			states, reasons = append(states, string(kind.state)), append(reasons, kind.reason)
		}
	}
	public := s.Consumers
	if s.DatedAhead {
		public = "future-dated events block their keys"
		states, reasons = append(states, "AHEAD"), append(reasons, public)
	}
	s.Trouble = cmp.Or(s.Trouble, strings.Join(reasons, "; "), s.Consumers)
	out := Summary{Name: name, Health: HealthOK, Reason: NullString(cmp.Or(s.Down, s.Stalled, s.Trouble)), StatesToRepair: states,
		Waiting: n.New, Failed: n.Failed, Dead: n.Dead, OldestPendingAge: n.OldestPendingAge.Seconds()}
	switch {
	case s.Down != "":
		out.Health = HealthDown
	case s.Stalled != "":
		out.Health = HealthStalled
	case s.Trouble != "":
		out.Health, out.PublicReason = HealthFailing, NullString(public)
	}
	return out
}

// WorstFirst orders summaries by health, then by the age of the backlog.
func WorstFirst(a, b Summary) int {
	order := []string{HealthDown, HealthStalled, HealthFailing, HealthOK}
	return cmp.Or(slices.Index(order, a.Health)-slices.Index(order, b.Health), cmp.Compare(b.Dead.Value, a.Dead.Value),
		cmp.Compare(b.OldestPendingAge, a.OldestPendingAge), cmp.Compare(a.Name, b.Name))
}

// CountText formats a count, with a plus sign if counting stopped at its bound.
func CountText(c event.Count) string {
	if c.Exact {
		return fmt.Sprint(c.Value)
	}
	return fmt.Sprintf("%d+", c.Value)
}
