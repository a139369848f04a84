// Package state defines, as SQL, what state a row of an outbox table is in: Table for a plain table, and Mapped for one
// with a companion. Pollers, marks and operators' commands all use these conditions, so that they agree on every row. The
// package does no I/O.
//
// A condition on the status compares the bare column, so that an index can serve it.
package state

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// Conditions are those of one table. Each can be joined to others without parentheses. One that a table cannot express
// is FALSE.
type Conditions struct {
	// Values are the status values as SQL literals. One that the column cannot hold is empty.
	Values event.States
	// FailedIsNew means that the status does not tell a failed row from a new one.
	FailedIsNew bool
	// HasClaims means that claimed rows have a status of their own.
	HasClaims bool

	// Pending rows have the status of new ones. They may be scheduled, and with FailedIsNew they may have failed.
	Pending string
	// Open rows are pending or failed.
	Open string
	// Due rows have no retry time, or one that has come, whatever their state.
	Due string
	// Failed rows wait for another attempt, or are due for it.
	Failed string
	// ShowsFailure is Failed without the rows that may only be scheduled. It differs from Failed only on tables that
	// record no errors. A broad retry uses it, because it must not send a scheduled event early.
	ShowsFailure string
	// Retried is a cheaper condition than Failed on a pending row, which holds for at least the failed rows that are due.
	Retried string
	// Untried means that a pending row's retry time is its writer's.
	Untried string
	// HadSchedule means that a pending row still has the later time that its writer gave it.
	HadSchedule string
	// Scheduled rows are pending, and stand among their key's rows at their due time instead of their id. It is stricter
	// than HadSchedule, because a mistake would reorder ordinary events. It is never NULL for a row with a status.
	Scheduled string
	// Short rows are pending, and of the kind schedule.Short.
	Short string
	// Ahead rows are pending, and neither due nor scheduled. They have a key, and block it until they are due.
	Ahead string
	// Delayed rows are those that a service could cancel until they were due. It is looser than Scheduled, because a
	// mistake only costs a query.
	Delayed string
	// Requested means that the retry time comes from a schedule or a replay, and not from a failure or a claim. Only the
	// reported latency depends on it.
	Requested string

	Claimed, Abandoned string
	// Dead excludes the rows that an operator has Discarded.
	Dead, Discarded string
	Sent, Unknown   string

	// Blocking rows hold back the later rows of their key.
	Blocking string
	// BlockingStates are the parts of Blocking, each with one status.
	BlockingStates []Branch
	// Unsettled rows may be marked as sent by a relay that knows that Kafka has them.
	Unsettled string
	// Name is the expression for the row's event.State, which may be StateDiscarded or StateUnknown.
	Name string
}

// Branch is a state and its condition.
type Branch struct {
	Condition string
	State     event.State
}

// Table is what the conditions depend on.
type Table struct {
	Columns event.Columns
	// Values are the status values as configured, without those that the column cannot hold.
	Values event.States
	// NullableRetryTime and DefaultRetryTime describe next_retry_at.
	NullableRetryTime, DefaultRetryTime bool
	// Rule says which rows are scheduled.
	Rule schedule.Rule
	// Backdated means that writers may give created_at an earlier time than next_retry_at gets by default. A schedule then
	// looks like any other row.
	Backdated bool
	// SkipDead means that dead rows do not block their key.
	SkipDead bool
	// ClaimsRows means that relay.claim is rows.
	ClaimsRows bool
}

// Conditions renders the table's conditions in one database's SQL.
func (t Table) Conditions(sql SQL) Conditions {
	c := Conditions{Pending: "TRUE", Open: "TRUE", Unsettled: "TRUE", Due: sql.Due, FailedIsNew: true,
		Claimed: "FALSE", Abandoned: "FALSE", Dead: "FALSE", Discarded: "FALSE", Sent: "FALSE", Unknown: "FALSE"}
	if t.Columns.Status != "" {
		t.addStatuses(&c, sql)
	}
	t.addFailures(&c, sql)
	t.addSchedules(&c, sql)
	c.Requested = t.requested(&c, sql)
	var blocking []string
	for _, part := range []Branch{{c.Failed, event.StateFailed}, {c.Claimed, event.StateSending}, {c.Dead, event.StateDead}} {
		if part.Condition != "FALSE" && Blocks(part.State, t.SkipDead) {
			c.BlockingStates, blocking = append(c.BlockingStates, part), append(blocking, part.Condition)
		}
	}
	c.Blocking = either(blocking...)
	c.Name = c.name()
	return c
}

func (t Table) addStatuses(c *Conditions, sql SQL) {
	status, v := sql.Column(t.Columns.Status), &c.Values
	*v = t.Values
	var known []string
	for _, value := range []*string{&v.New, &v.Sending, &v.Sent, &v.Failed, &v.Dead} {
		if *value != "" {
			*value = sql.Value(*value)
			known = append(known, *value)
		}
	}
	c.FailedIsNew = v.Failed == v.New
	c.HasClaims = !slices.Contains([]string{"", v.New, v.Sent, v.Failed, v.Dead}, v.Sending)

	c.Pending, c.Dead = status+" = "+v.New, status+" = "+v.Dead
	c.Open = c.Pending
	if !c.FailedIsNew {
		c.Failed, c.Open = status+" = "+v.Failed, fmt.Sprintf("%s IN (%s, %s)", status, v.New, v.Failed)
	}
	if c.HasClaims {
		c.Claimed = status + " = " + v.Sending
		c.Abandoned = all(c.Claimed, sql.ClaimExpired)
	}
	if c.Discarded = discarded(c.Dead, t.Columns.LastError, sql.Column); c.Discarded != "FALSE" {
		c.Dead = all(c.Dead, "NOT "+DiscardNote(sql.Column(t.Columns.LastError)))
	}
	if v.Sent != "" {
		c.Sent = status + " = " + v.Sent
	}
	c.Unknown = either(status+" IS NULL", fmt.Sprintf("%s NOT IN (%s)", status, strings.Join(known, ", ")))
	c.Unsettled = either(c.Open, c.Claimed, c.Dead)
}

// name tests the commonest state first, because a poller evaluates it for every row.
func (c *Conditions) name() string {
	branches := []Branch{{c.Pending, event.StateNew}, {c.Failed, event.StateFailed}, {c.Claimed, event.StateSending},
		{c.Sent, event.StateSent}, {c.Dead, event.StateDead}, {c.Discarded, event.StateDiscarded}}
	if c.FailedIsNew {
		branches[0], branches[1] = branches[1], branches[0]
	}
	return Case(event.StateUnknown, branches...)
}

// Case is the expression for the state of the first branch that a row meets.
func Case(otherwise event.State, branches ...Branch) string {
	name := "CASE"
	for _, b := range branches {
		if b.Condition != "FALSE" {
			name += fmt.Sprintf(" WHEN %s THEN '%s'", b.Condition, b.State)
		}
	}
	return fmt.Sprintf("%s ELSE '%s' END", name, otherwise)
}

// Blocks is Conditions.Blocking for a state that has been read.
func Blocks(s event.State, skipDead bool) bool {
	return s == event.StateFailed || s == event.StateSending || s == event.StateDead && !skipDead
}

// IsUnsettled is Conditions.Unsettled for a state that has been read.
func IsUnsettled(s event.State) bool { return s == event.StateNew || Blocks(s, false) }

// Word returns the status value of a state.
func Word(values event.States, s event.State) string {
	switch s {
	case event.StateSending, event.StateAbandoned:
		return values.Sending
	case event.StateSent:
		return values.Sent
	case event.StateFailed:
		return values.Failed
	case event.StateDead, event.StateDiscarded:
		return values.Dead
	}
	return values.New
}
