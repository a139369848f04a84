package pgscan

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Source is the database, as a Scanner needs it.
type Source interface {
	// Read runs the queries of a request in one round trip.
	Read(ctx context.Context, r Request) (Response, error)
	// Claim claims those picks that are still due and unlocked, at most limit rows and so many bytes. Its transaction has
	// ended when it returns.
	Claim(ctx context.Context, picks []Row, limit int, bytes int64) ([]Row, error)
}

// Kind is how a statement classifies a row. SQL and Go share these numbers.
type Kind int8

// The kinds of row.
const (
	KindOther     Kind = iota // It is settled, claimed, in another relay's lane or in an unknown state.
	KindDue                   // It is NEW or FAILED, and its time has come. With a Wait, it is dated ahead instead.
	KindScheduled             // It is NEW and its next_retry_at is in the future, but it keeps the place of its id.
	KindOverLimit             // It is due, but came without content because of the statement's limits.
	KindBlocking              // It blocks its key: it is FAILED and not due, DEAD, or claimed.
	KindUnindexed             // It blocks its key, and the retry index will not find it.
	KindByDueTime             // It is a scheduled event, which only a ScheduledQuery returns as due.

	KindEnd Kind = 9 // It is not a row. Its id is the last one that a replay examined.
)

// Condition returns the SQL condition that the result row with this alias is of kind k.
func (k Kind) Condition(alias string) string { return fmt.Sprintf("%s.kind = %d", alias, k) }

// Row is one row of a statement's result.
type Row struct {
	ID       int64
	Kind     Kind
	State    event.State // It is set for due rows.
	Key      *string
	Wait     time.Duration // It is the time until the row is due.
	Due      time.Time     // A ScheduledQuery sets it.
	place    int64         // See position.
	Size     int64
	retry    bool         // The retry index found the row.
	SetAside bool         // Source.Claim sets it on a pick whose claim failed and is retried later.
	late     bool         // The second request found the row.
	Event    *event.Event // It is set for KindDue, if the statement was asked for content.
}

// Request is the queries of one round trip. They must run in the order of the fields, each in a snapshot that is no
// older than the one before. The second request of a Fetch has only LocksBefore, Lookup and LocksAfter.
type Request struct {
	Limit       int
	LookupLimit int // It bounds the rows that Lookup returns, including those of other lanes.
	MaxBytes    int64
	Lanes       []bool // It is LaneSet.Filter.

	LocksBefore bool
	Due         *DueQuery
	Replay      *ReplayQuery
	Forward     *ForwardQuery
	Lookup      Spans // It asks for the unsent rows among these ids.
	Scheduled   *ScheduledQuery
	Early       *EarlyQuery
	Below       *BelowQuery
	Blockers    *BlockerQuery
	LocksAfter  bool

	unordered, headsOnly bool
	planned              time.Time     // Lookup has the delayed rows that were due by then.
	took                 time.Duration // It covers both requests of the Fetch.
}

// DueQuery asks for a page of rows whose next_retry_at has passed, oldest first.
type DueQuery struct {
	Page    int
	Flowing bool // The last Fetch returned rows from this query.
	// Exact asks the database to omit busy rows, and all but the heads of blocked keys, because they filled a page.
	Exact       bool
	Blocked     []string
	Heads, Busy []int64
}

// ReplayQuery asks for the unsent rows of reopened keys in a range of ids.
type ReplayQuery struct {
	From, To int64
	Keys     []string
	Window   int // It bounds the rows examined.
}

// ForwardQuery asks for the rows after the cursor.
type ForwardQuery struct {
	After   int64
	Window  int      // It bounds the rows examined.
	Blocked []string // Rows of these keys come without content.
}

// ScheduledQuery asks for the scheduled rows that are due, by due time and then id, and for Response.NextScheduled.
type ScheduledQuery struct {
	Limit     int
	Busy      []int64
	Blocked   []string
	Replaying []string // Rows of these keys come apart from the others.
}

// ScheduledRows is one result of a ScheduledQuery.
type ScheduledRows struct {
	Rows []Row
	Full bool // There may be more.
}

// BelowQuery asks the status index for the ids of NEW rows up to the cursor, when their gaps cannot be known.
type BelowQuery struct {
	UpTo    int64
	Limit   int
	Busy    []int64
	Blocked []string
	Last    bool // No such query follows, so Response.Skipped is needed too.
}

// EarlyQuery asks for the ids of NEW rows up to the cursor that were created with a delay and have come due since a time. It
// leaves those of KindByDueTime to the request's ScheduledQuery, if it has one.
type EarlyQuery struct {
	UpTo     int64
	Limit    int
	Busy     []int64
	Blocked  []string
	DueSince time.Time
}

// BlockerQuery asks for the rows that block a key, which a BelowQuery does not find.
type BlockerQuery struct {
	Limit   int
	Busy    []int64
	Blocked []string
}

// Response has the results of a Request, under the same names.
type Response struct {
	Now time.Time // It is the database's clock.

	Due, Replay, Forward, Lookup, Blockers []Row
	Early, Below                           []int64
	LocksBefore, LocksAfter                *Locks

	Scheduled, ScheduledReplay ScheduledRows
	NextScheduled              time.Time // It is the earliest due time in the lanes, past or future, or zero if there is none.

	DueFull    bool  // The page was full.
	ReplayedTo int64 // The replay examined all rows up to this id.
	ForwardEnd bool  // The table has no rows after Forward.
	LookupCut  bool  // There may be more rows after the last of Lookup.
	Skipped    []Row // For BelowQuery.Last, it has the first NEW row of each blocked key.
}

// ParseID reverses RowID. It returns 0 for any other text.
func ParseID(r event.RowID) int64 {
	id, err := strconv.ParseInt(string(r), 10, 64)
	if err != nil {
		return 0
	}
	return id
}

// RowID returns the relay's name for a row.
func RowID(id int64) event.RowID { return event.RowID(strconv.FormatInt(id, 10)) }

// ParseIDs returns the ids of rows in ascending order.
func ParseIDs(rs []event.RowID) []int64 {
	ids := make([]int64, len(rs))
	for i, r := range rs {
		ids[i] = ParseID(r)
	}
	sortIDs(ids)
	return ids
}

// IDs returns the ids of rows in their order.
func IDs(recs []Row) []int64 {
	ids := make([]int64, len(recs))
	for i := range recs {
		ids[i] = recs[i].ID
	}
	return ids
}

// CompareIDs orders rows by id.
func CompareIDs(a, b Row) int { return cmp.Compare(a.ID, b.ID) }

// rowsBelow returns the rows, which are sorted, whose id is lower than the given one.
func rowsBelow(rows []Row, id int64) []Row {
	n, _ := slices.BinarySearchFunc(rows, Row{ID: id}, CompareIDs)
	return rows[:n]
}
