package scan

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// Table is a driver's SQL for one table. A Scanner never changes it.
type Table struct {
	Layout *table.Layout
	IDs    IDs
	// Table names the table and its id column, and tells whether a row is still the same event.
	position.Table
	// ByID is the index hint for lookups by id. It follows the table's name or alias.
	ByID string
	// Columns is the select list that rowReader scans.
	Columns string
	// Key is a row's ordering key, KeyToken is its Token, and Lane is its event.LaneOf.
	Key, KeyToken, Lane string

	// New are the due rows that have not failed. If Retries is empty, the due rows that have are among them.
	New Source
	// Backlog is a condition that New.From counts cheaply, and that holds for every row of New.
	Backlog string
	// Abandoned are the expired claims. Its condition is empty for a table without claims.
	Abandoned Source
	// Retries are the other rows that are due.
	Retries []Source
	// Retried is state.Conditions.Retried.
	Retried string
	// Settled rows are those that no relay makes new again: sent, failed, dead or discarded.
	Settled string

	// Scheduled is state.Conditions.Scheduled, and DueTime is what orders those rows.
	Scheduled, DueTime string
	// Timed are the pending rows that have a time, if it has come. Here InOrder refers to DueTime.
	Timed Source
	// Untimed are the other pending rows, from an index that has no row with a time among them. It is empty without one.
	Untimed Source

	// Ahead are the rows that are dated ahead, from an index on their time. It may be empty if NewHasAhead, which means that New
	// or Retries has them. DueSoon bounds the range of that index.
	Ahead       Source
	NewHasAhead bool
	DueSoon     string

	// Blockers are the states that block a key, and BlockersFrom is the FROM item that finds them.
	Blockers     []state.Branch
	BlockersFrom string
	// LiveBlockers, if set, is the range of BlockersFrom that has both the failed and the claimed rows. It is searched once.
	LiveBlockers string
	// FindsOldest means that New.From finds the first row of Backlog quickly, and that no older row will be sent.
	FindsOldest bool
	// LateCommits means that a row may appear below others. Otherwise writers take turns.
	LateCommits bool
	// BlockerDigests are for late commits. Each query sums up the ids that may be in one of Blockers, from an index alone.
	BlockerDigests []string

	// Member is the format of a SELECT with a LIMIT in a UNION. Join is the operator that reads its left side first.
	Member, Join string
	// ParseTime reads the times in Columns. It returns the zero time for one that the database cannot express.
	ParseTime func(string) (time.Time, error)
	// CheckServer, if set, gets what each row of Columns says about the server, and may fail the read.
	CheckServer func(int64) error
}

// Source is a kind of row and where to find it.
type Source struct {
	From, Where string
	// InOrder means that From returns these rows in id order without a sort.
	InOrder bool
}

// IDs maps a table's ids to unsigned numbers in the same order, so that one scan serves signed and unsigned columns.
type IDs struct{ Unsigned bool }

// Number returns the number of a row.
func (d IDs) Number(id event.RowID) (n uint64, err error) {
	if d.Unsigned {
		n, err = strconv.ParseUint(string(id), 10, 64)
	} else {
		var signed int64
		signed, err = strconv.ParseInt(string(id), 10, 64)
		n = uint64(signed) ^ 1<<63 //nolint:gosec // Flipping the sign bit keeps the order.
	}
	if err != nil {
		return 0, fmt.Errorf("row %q is not one of this table", string(id))
	}
	return n, nil
}

// Literal is the inverse of Number.
func (d IDs) Literal(n uint64) string {
	if d.Unsigned {
		return strconv.FormatUint(n, 10)
	}
	return strconv.FormatInt(int64(n^1<<63), 10) //nolint:gosec // See Number.
}

// List returns literals with commas between them.
func (d IDs) List(numbers []uint64) string { return db.Join(numbers, ",", d.Literal) }

// inLanes starts with AND, unless it is empty.
func (t *Table) inLanes() string { return t.Layout.Lanes.Filter(t.Lane) }

func (t *Table) union(selects []string) string {
	if len(selects) == 1 {
		return selects[0]
	}
	members := make([]string, len(selects))
	for i, query := range selects {
		members[i] = fmt.Sprintf(t.Member, query)
	}
	return strings.Join(members, " UNION ALL ")
}
