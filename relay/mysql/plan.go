package mysql

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// plan is how rows are found: conditions and the indexes that serve them.
type plan struct {
	fresh, retry string // WHERE of new rows, and of rows whose next attempt is due ("" when fresh has all)
	line         string // what freshIndex alone tells of fresh: new rows, due or not
	freshIndex   string // FORCE INDEX (…), or ""
	retryIndex   string
	untimed      string // WHERE of FAILED rows without a time; "" where there can be none
	statusIndex  string // for any other question about states
	sorted       bool   // freshIndex gives the rows of a state but not in order
	byTimeOnly   bool   // retryIndex begins with next_retry_at, so sent rows must leave it
}

// choosePlan looks for indexes. An InnoDB index ends with the primary key even where it does not say so.
func (l *layout) choosePlan() {
	p := &l.plan
	if l.cols.Status == "" {
		p.fresh, p.line, p.freshIndex = "TRUE", "TRUE", l.force(l.uniqueIndex())
		if l.cols.NextRetryAt != "" {
			p.fresh = l.dueOrNone()
		}
		return
	}
	isNew, next := l.status(l.states.New), col(l.cols.NextRetryAt)
	byStatus := l.find(l.cols.Status, l.cols.ID)
	if byStatus == "" {
		byStatus = l.exactly(l.cols.Status)
	}
	byTime := l.find(l.cols.Status, l.cols.NextRetryAt)
	p.statusIndex = l.force(first(byStatus, byTime, l.find(l.cols.Status)))
	p.retryIndex = l.force(first(byTime, l.find(l.cols.NextRetryAt), byStatus, l.find(l.cols.Status)))
	p.byTimeOnly = byTime == "" && l.find(l.cols.NextRetryAt) != ""
	due := next + " <= NOW(6)"
	p.line = isNew
	if l.nullNRA && !l.sameWord() {
		p.untimed = l.status(l.states.Failed) + " AND " + next + " IS NULL"
	}
	switch {
	case l.nullNRA && byTime != "" && l.inOrder(byTime) && (byStatus == "" || l.sameWord()):
		// New rows have no time and stand in order at the head of the index; those with one come beside.
		p.line = isNew + " AND " + next + " IS NULL"
		p.fresh, p.freshIndex = p.line, l.force(byTime)
		p.retry = isNew + " AND " + due
		if !l.sameWord() {
			p.retry = fmt.Sprintf("%s IN (%s, %s) AND %s", col(l.cols.Status), quote(l.states.New),
				quote(l.states.Failed), due)
		}
		l.note(byTime)
	case byStatus != "":
		p.fresh, p.freshIndex = isNew+" AND "+l.dueOrNone(), l.force(byStatus)
		if !l.sameWord() {
			p.retry = l.status(l.states.Failed) + " AND " + due
		}
		l.note(byStatus)
	default:
		p.sorted = true
		p.fresh, p.freshIndex = isNew+" AND "+l.dueOrNone(), l.force(first(byTime, l.find(l.cols.Status)))
		if !l.sameWord() {
			p.retry = l.status(l.states.Failed) + " AND " + due
		}
		l.notices = append(l.notices, fmt.Sprintf("no index returns new rows in order, so each read sorts the backlog: CREATE INDEX outbox_new ON %s (%s, %s)",
			l.table, col(l.cols.Status), col(l.cols.ID)))
	}
}

func (l *layout) note(index string) {
	l.notices = append(l.notices, fmt.Sprintf("new rows are read in order by index %q", index))
}

func first(names ...string) string {
	for _, name := range names {
		if name != "" {
			return name
		}
	}
	return ""
}

// find returns an index that begins with these columns.
func (l *layout) find(columns ...string) string {
	for _, ix := range l.catalog.indexes {
		if ix.starts(columns...) {
			return ix.name
		}
	}
	return ""
}

// exactly returns an index over these columns and no more: the primary key follows.
func (l *layout) exactly(columns ...string) string {
	for _, ix := range l.catalog.indexes {
		if !ix.cut && len(ix.columns) == len(columns) && ix.starts(columns...) && l.idIsPrimary() {
			return ix.name
		}
	}
	return ""
}

// inOrder says whether rows of one status and one time stand in the order of id.
func (l *layout) inOrder(name string) bool {
	for _, ix := range l.catalog.indexes {
		if ix.name == name {
			return ix.starts(l.cols.Status, l.cols.NextRetryAt, l.cols.ID) || !ix.cut && len(ix.columns) == 2 && l.idIsPrimary()
		}
	}
	return false
}

func (l *layout) idIsPrimary() bool {
	for _, ix := range l.catalog.indexes {
		if ix.name == "PRIMARY" {
			return len(ix.columns) == 1 && strings.EqualFold(ix.columns[0], l.cols.ID)
		}
	}
	return false
}

// uniqueIndex is the one by which rows are found by id.
func (l *layout) uniqueIndex() string {
	for _, ix := range l.catalog.indexes {
		if ix.unique && len(ix.columns) == 1 && strings.EqualFold(ix.columns[0], l.cols.ID) {
			return ix.name
		}
	}
	return ""
}

func (l *layout) force(index string) string {
	if index == "" {
		return ""
	}
	return " FORCE INDEX (" + ident(index) + ")"
}

// status compares the status column with a word.
func (l *layout) status(word string) string {
	if l.cols.Status == "" {
		return "TRUE"
	}
	return col(l.cols.Status) + " = " + quote(word)
}

// tried tells of a row with the word of new ones that it failed before.
func (l *layout) tried() string {
	switch {
	case l.nullNRA:
		return col(l.cols.NextRetryAt) + " IS NOT NULL"
	case l.sameWord() && l.cols.RetryCount != "":
		return col(l.cols.RetryCount) + " > 0"
	default:
		return "FALSE"
	}
}

// dueOrNone: the row has no time, or it has come.
func (l *layout) dueOrNone() string {
	next := col(l.cols.NextRetryAt)
	if !l.nullNRA {
		return next + " <= NOW(6)"
	}
	return "(" + next + " IS NULL OR " + next + " <= NOW(6))"
}

// failedWhere are the rows that count as FAILED, due or not.
func (l *layout) failedWhere() string {
	switch {
	case l.cols.Status != "" && !l.sameWord():
		return l.status(l.states.Failed)
	case l.cols.NextRetryAt == "":
		return "FALSE"
	case l.nullNRA:
		return fmt.Sprintf("%s AND %s IS NOT NULL AND (COALESCE(%s, 0) > 0 OR %s)", l.status(l.states.New), col(l.cols.NextRetryAt), col(l.cols.RetryCount), l.uncounted())
	default:
		return fmt.Sprintf("%s AND (%s > 0 OR %s > NOW(6) AND %s)", l.status(l.states.New), col(l.cols.RetryCount),
			col(l.cols.NextRetryAt), l.uncounted())
	}
}

// uncounted tells a failure that cost no attempt from a scheduled event, as far as the table's columns allow.
func (l *layout) uncounted() string {
	if l.cols.LastError != "" {
		return "COALESCE(" + col(l.cols.LastError) + ", '') <> ''"
	}
	return fmt.Sprintf("COALESCE(TIMESTAMPDIFF(SECOND, %s, %s) <= %d, TRUE)", col(l.cols.UpdatedAt), col(l.cols.NextRetryAt), int(sqlstore.UncountedWait.Seconds()))
}

// deadWhere are the DEAD rows that nobody has discarded.
func (l *layout) deadWhere() string {
	if l.cols.Status == "" {
		return "FALSE"
	}
	if l.cols.LastError == "" {
		return l.status(l.states.Dead)
	}
	return fmt.Sprintf("%s AND COALESCE(%s, '') NOT LIKE 'discarded:%%'", l.status(l.states.Dead), col(l.cols.LastError))
}

// blockingWhere are the rows that hold their key.
func (l *layout) blockingWhere() string {
	if l.onDead == relay.OnDeadSkip {
		return l.failedWhere()
	}
	return "(" + l.failedWhere() + ") OR (" + l.deadWhere() + ")"
}

// hasClaims reports whether the status column has a value of its own for claimed rows.
func (l *layout) hasClaims() bool {
	s := l.states
	return l.cols.Status != "" && !slices.Contains([]string{"", s.New, s.Failed, s.Sent, s.Dead}, s.Sending)
}

// claimedWhere are the rows claimed by any relay.
func (l *layout) claimedWhere() string {
	if !l.hasClaims() {
		return "FALSE"
	}
	return l.status(l.states.Sending)
}

// abandonedWhere are claimed rows whose claim is older than the timeout. In a zone with summer time the
// local clock jumps: a claim is old when both the local times and the instants say so. What the
// column's precision cut from the claim's time is given to it. A claim without a time, or more than the timeout in the
// future, counts as expired: it might never expire otherwise.
func (l *layout) abandonedWhere(timeoutMicros int64) string {
	claim := col(l.claimColumn())
	micros := timeoutMicros + l.roundUp(l.claimColumn())
	span, cutoff := fmt.Sprintf("INTERVAL %d MICROSECOND", micros), fmt.Sprintf("UNIX_TIMESTAMP(NOW(6)) - %d.%06d", micros/1e6, micros%1e6)
	return fmt.Sprintf("%[1]s AND (%[2]s IS NULL OR %[2]s <= NOW(6) - %[3]s AND COALESCE(UNIX_TIMESTAMP(%[2]s), 0) <= %[4]s"+
		" OR %[2]s > NOW(6) + %[3]s AND %[2]s > FROM_UNIXTIME(%[4]s) + %[3]s + %[3]s)", l.claimedWhere(), claim, span, cutoff)
}
