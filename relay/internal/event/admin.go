package event

import (
	"context"
	"time"
)

// Count is a bounded count: Exact is false when counting stopped at the bound.
type Count struct {
	Value int64 `json:"value"`
	Exact bool  `json:"exact"`
}

// Counts is the state of a table at one moment. Counting a big table is how consoles die, so every
// count is bounded.
type Counts struct {
	New, Sending, Failed Count
	// Scheduled counts the events in StateScheduled, which New leaves out.
	Scheduled Count
	// Dead counts the events that wait for an operator, and not the discarded ones.
	Dead Count
	// OldestPendingAge is the age, by the database clock, of the oldest event that is neither SENT nor DEAD.
	// A scheduled event counts from the time it is due.
	OldestPendingAge time.Duration
	// BlockedKeys counts keys with a FAILED or blocking DEAD row, or with a NEW one that blocks them for over a second.
	BlockedKeys Count
}

// States that only a Filter or an EventRow uses.
const (
	// StateAbandoned selects the SENDING rows whose claim has expired. Their state is StateSending.
	StateAbandoned State = "ABANDONED"
	// StateScheduled selects the NEW rows whose next_retry_at is in the future, except those with EventRow.BlocksKey. Their
	// state is StateNew, which selects them too.
	StateScheduled State = "SCHEDULED"
	// StateUnknown is the state of a row whose status is NULL or none of Table.States. Such a row is never sent.
	StateUnknown State = "UNKNOWN"
)

// Filter selects events. Zero fields do not filter. Filtering on a column that the table lacks is a
// Diagnosis of kind Usage.
type Filter struct {
	States        []State // StateDead are those that wait for an operator, StateDiscarded the others
	EventIDs      []string
	Type          string
	AggregateType string
	Key           string
	Topic         string
	Period        Period // Ages count from the database's clock.
	Error         string // substring of last_error
	Limit         int    // defaults to 50
	After         RowID  // keyset: rows after this one, in ascending order
}

// EventRow is one row for people: every column but the payload, unless asked for.
type EventRow struct { //nolint:revive // Row is the id of one.
	Event
	Status      string // the table's own word
	NextRetryAt time.Time
	LastError   string
	UpdatedAt   time.Time
	SentAt      time.Time
	Receipt     *Receipt
	Discarded   bool
	// BlocksKey is set for a NEW row that is neither due nor scheduled, as when its writer's clock is ahead. Later events of its
	// key wait for it. Retry and Discard apply to it if they select it by event id.
	BlocksKey bool
	// OutboxRow and ParkedRow are the event's rows in the two tables of log-only mode, where Row may be either.
	// Each is empty if no such row was read, and in the other modes.
	OutboxRow, ParkedRow RowID
}

// Admin is what operators do to a table: look, retry, discard. Each store implements it.
type Admin interface {
	// Counts counts with each count bounded by bound.
	Counts(ctx context.Context, bound int) (Counts, error)
	// CountUnknown counts rows in StateUnknown, up to 1,000. Without an index on the status, each call reads a
	// limited part of a large table, and repeated calls cover all of it; the count is then not exact.
	CountUnknown(ctx context.Context) (Count, error)
	// List returns matching rows in ascending row order without payloads.
	List(ctx context.Context, f Filter) ([]EventRow, error)
	// Get returns one row by event id with its payload; found is false when there is none.
	Get(ctx context.Context, eventID string) (row EventRow, found bool, err error)
	// Retry makes FAILED, DEAD and abandoned rows of the filter due now: FAILED with next_retry_at = now and
	// retry_count 0. Rows in other states are not touched: skipped counts them, but for those that were sent
	// where the filter has neither states nor event ids. A discarded row comes back
	// only when EventIDs names it. dryRun changes nothing.
	// A scheduled row that the filter selects by event id or by StateScheduled stays NEW and becomes due now.
	Retry(ctx context.Context, f Filter, dryRun bool) (done, skipped int64, err error)
	// Discard gives up DEAD rows: they stay DEAD with "discarded: reason" before their last error and no
	// longer block their key. A table without a last_error column loses the row instead.
	// Abandoned rows are discarded too if the filter selects them by event id or by state.
	// So are scheduled rows that it selects by event id or by StateScheduled; if one came due before the change
	// committed, and so may have been published, done comes with a Diagnosis of kind Conflict.
	Discard(ctx context.Context, f Filter, reason string, dryRun bool) (done, skipped int64, err error)
	// KeepsDiscarded says whether Discard keeps rows: whether the table has a last_error column.
	KeepsDiscarded() bool
}
