package event

import (
	"context"
	"time"
)

// Fetch is one request of the relay to a Store.
type Fetch struct {
	// Limit bounds the events returned; at least 1.
	Limit int
	// MaxBytes bounds their Size in sum. One event larger than the bound still comes, alone.
	MaxBytes int64
	// Busy lists rows that were returned before and are not settled yet: they must not come again.
	Busy []RowID
	// Blocked lists the blocked keys. Rows of these keys must not come, except the Head once it is due (a FAILED row
	// whose time has come, or a SENDING row whose claim has expired).
	Blocked []Blocked
	// Reopened lists the keys that have reopened since the last Fetch. Their NEW rows from Head on (inclusive) were
	// skipped or returned unsent. They are due again, oldest first, before any later row of the key.
	Reopened []Blocked
	// HeadsOnly asks for due rows named as a Head only: so many keys are blocked that new events must
	// wait. Reopened is empty then.
	HeadsOnly bool
}

// Blocked names a key and its head.
type Blocked struct {
	Key  string
	Head RowID // the oldest row of the key that is not settled
}

// Fetched is a Store's answer.
type Fetched struct {
	// Events are due and not blocked, and each key's events are in ascending row order. Across reads, no row comes
	// after a later row of its key, unless it was not yet committed then. An event with NotBefore stands at that time
	// instead of its row.
	Events []*Event
	// More says that the limits, not the table, ended the answer: read on without a pause.
	More bool
	// Reclaimed counts SENDING rows claimed again because their claim had expired (ClaimRows only).
	Reclaimed int
	// Doubts are rows that block their key (see Store.Doubts), due or not, and whose key is not in Blocked: a former
	// owner of the lane has marked them as failed, or other software has claimed them. They are reported, without
	// DueIn, no later than the first read that returns a later row of their key. Rows that are Busy or among Events are
	// not reported. With ClaimRows, which keeps no order between relays, a Store need not report any.
	Doubts []Doubt
	// AwaitStandby, if set, must succeed before the events are published. It returns once a synchronous standby has them.
	// PostgreSQL shows a commit that the standby lacks if its wait was canceled, or after a restart.
	AwaitStandby func(context.Context) error
}

// Doubt is a FAILED, DEAD or SENDING row that blocks the later rows of its key.
type Doubt struct {
	Row   RowID
	Key   string
	State State
	DueIn time.Duration // FAILED: until next_retry_at by the database clock, 0 when due
	// Keyless is set for a SENDING row without a key. It blocks nothing, but the outbox is not drained.
	Keyless bool
	// CreatedAt is optional. With it, a scheduled event that was due before then goes before this row.
	CreatedAt time.Time
}

// UnsettledRow is a row that does not say that it was sent or discarded.
type UnsettledRow struct {
	Row     RowID
	EventID string
	Tag     string // see Event
	State   State  // StateNew, StateSending, StateFailed or StateDead
}

// Store is what the relay needs of a database. Methods are called from several goroutines: one Fetch at a time, and
// concurrently several Settle calls, each for different rows.
type Store interface {
	// Acquire waits until no incompatible relay (StoreOptions.Peers) works on the table, and then holds the table lock,
	// which keeps such relays out until Close. If it has to wait, it calls standby once with the holder and its mode
	// ("claim: single").
	//
	// lost is closed when other relays may be active. With ClaimSingle that is when the lock's session ends. In the
	// other modes the lock is then reacquired, Fetch fails until it is, and lost is closed if another relay got it
	// first. Where sessions cannot hold a lock (behind a pooler), those modes return at once and warn the operator.
	// lost is also closed when the Store must be reopened because another table now has the name.
	Acquire(ctx context.Context, standby func(holder string)) (lost <-chan struct{}, err error)
	// Doubts lists the FAILED and SENDING rows and, when DEAD rows block (on_dead: hold), the DEAD ones that were
	// not discarded, oldest first, at most limit; with ClaimLanes those of its own lanes. Called at start,
	// after Acquire, after Own, and between two Fetches. Of rows without a key it lists only the SENDING ones.
	Doubts(ctx context.Context, limit int) ([]Doubt, error)
	// StillBlocking returns those of rows that still block their key: FAILED, SENDING, or DEAD and not discarded. The
	// rest were sent, or an operator discarded, deleted or reset them.
	StillBlocking(ctx context.Context, rows []RowID) ([]RowID, error)
	// Fetch returns due events: NEW rows, FAILED rows whose next_retry_at has come or is NULL, and SENDING rows
	// whose claim has expired: its time is NULL, or further than the claim timeout from now. Without ClaimRows
	// these come as StateSending with no Claim, and are settled from that state. With ClaimRows the answer's rows have
	// been claimed in a transaction that has ended. No row lock or transaction outlives the call.
	Fetch(ctx context.Context, f Fetch) (Fetched, error)
	// Settle writes outcomes in one set-based statement for all and returns those rows that no longer
	// were as read (lost claims, edits by others): they were left alone. An error means that nothing or
	// everything was written: were a later event of a key FAILED and an earlier one NEW, the next relay would hold the
	// earlier behind the later. Calling again with the same outcomes is safe. (One exception: where a PostgreSQL trigger
	// or policy silently defeats some marks, the others are written and the error tells the relay which.)
	//
	// A published event whose row is returned as lost but is still unsettled is not read again. The relay repeats its
	// mark from the row's current state, with no Claim.
	//
	// With ClaimLanes, StateSent applies to rows that are NEW, SENDING, FAILED, or DEAD and not discarded, whatever they
	// were read as: a record in Kafka overrides a failure marked by a relay that did not know yet
	// that it had lost the lane. What an operator discarded stays discarded.
	Settle(ctx context.Context, outs []Outcome) (lost []RowID, err error)
	// Close releases the ownership and the connections.
	Close() error

	// Own replaces the set of lanes that this relay owns (ClaimLanes). Rows of other lanes do not come. It is called
	// for every change, before Doubts, and never during a Fetch. Unsettled rows that were returned before stay out as
	// long as Fetch lists them as Busy. Reading begins at the lowest of the new lanes' Low and the previous Low. Keys
	// that were blocked when a Low was taken and no longer are, perhaps because an operator acted, are reread as if
	// they were Reopened.
	Own(ctx context.Context, lanes []OwnLane) error
	// Low returns the low watermark of this relay's lanes, or "" if none is known. Any relay on this table can pass it
	// to Own. It has at most 500 ASCII characters, and begins with the digits of a row below which every row of these
	// lanes is settled, except for rows of blocked keys. The rest of the text may describe those.
	Low() string
	// Unsettled returns those of rows that StateSent would apply to, with their event ids and states.
	Unsettled(ctx context.Context, rows []RowID) ([]UnsettledRow, error)
	// ReadRows visits those of the rows that exist.
	ReadRows(ctx context.Context, ids []string, visit func(*EventRow) error) error
	// AwaitStandby returns once a synchronous standby has everything that is visible now. It must precede forgetting an event
	// whose mark was found rather than written, which a failover could undo.
	AwaitStandby(ctx context.Context) error

	// Redirects returns the topics that operators chose for rows, where those are not kept in the topic column.
	Redirects(ctx context.Context, rows []RowID) (map[RowID]string, error)
	// Rescan makes the following calls of Fetch start at the oldest pending row. It must not run during a Fetch.
	Rescan(ctx context.Context) error
	// SweepFound counts the events that polling has missed, and that a slow scan of the table has found.
	SweepFound() int64
	// Unclaimed lists the due rows that were set aside because they cannot be claimed. Later rows of their keys wait.
	Unclaimed() []Unclaimed
	HeldKeys() HeldKeys
	// OpaqueRows reports whether row ids say nothing about order, even if they are numbers.
	OpaqueRows() bool
	// SingleWriter reports whether concurrent marks would only wait for each other.
	SingleWriter() bool
}
