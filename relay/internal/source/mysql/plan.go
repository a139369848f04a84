package mysql

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// plan is how rows are found: conditions and the indexes that serve them.
type plan struct {
	fresh, retry  string // WHERE of new rows, and of rows whose next attempt is due ("" when fresh has all)
	line          string // what freshIndex alone tells of fresh: new rows, due or not
	freshIndex    string // FORCE INDEX (…), or ""
	retryIndex    string
	noTimeIndex   string // has the rows without next_retry_at together and in id order, or ""
	untimed       string // WHERE of FAILED rows without a time; "" where there can be none
	statusIndex   string // for any other question about states
	sorted        bool   // freshIndex gives the rows of a state but not in order
	freshByTime   bool   // fresh is a range of next_retry_at, and so leaves out the rows that are dated ahead
	byTimeOnly    bool   // an index for retries begins with next_retry_at, so sent rows must leave it
	retriesByTime bool   // retryIndex gives the rows of a state in the order of next_retry_at
}

// scheduleIndex names the index on the status and next_retry_at that doctor offers. It keeps scheduled rows apart from other
// new ones. Any other such index may be there because every row has a time, and reads by it would sort the backlog.
const scheduleIndex = "postrider_scheduled"

// choosePlan looks for indexes. An InnoDB index ends with the primary key even where it does not say so.
func (l *layout) choosePlan() (found diagnosis.List) {
	l.plan = plan{}
	p := &l.plan
	if l.cols.Status == "" {
		p.fresh, p.line, p.freshIndex = l.is.InLine(), "TRUE", l.force(l.uniqueIndex())
		return nil
	}
	isNew, next := l.is.Pending, col(l.cols.NextRetryAt)
	byStatus := cmp.Or(l.find(l.cols.Status, l.cols.ID), l.findInOrder(l.cols.Status))
	offered := l.index(func(ix index) bool { return ix.Name == scheduleIndex && ix.starts(l.cols.Status, l.cols.NextRetryAt) })
	byTime := cmp.Or(offered, l.find(l.cols.Status, l.cols.NextRetryAt))
	timeInOrder := byTime != "" && byTime == l.findInOrder(l.cols.Status, l.cols.NextRetryAt)
	p.statusIndex = l.force(cmp.Or(byStatus, byTime, l.find(l.cols.Status)))
	p.retryIndex = l.force(cmp.Or(byTime, l.find(l.cols.NextRetryAt), byStatus, l.find(l.cols.Status)))
	p.byTimeOnly = byTime == offered && l.find(l.cols.NextRetryAt) != ""
	p.retriesByTime = byTime != "" || p.byTimeOnly
	if p.noTimeIndex = l.force(l.findInOrder(l.cols.NextRetryAt)); timeInOrder {
		p.noTimeIndex = l.force(byTime)
	}
	due := next + " <= NOW(6)"
	p.line, p.fresh = isNew, isNew+" AND "+l.is.InLine()
	if !l.is.FailedIsNew {
		if p.retry = l.is.Failed + " AND " + due; l.NullableRetryTime {
			p.untimed = l.is.Failed + " AND " + next + " IS NULL"
		}
	}
	inOrder := byStatus
	switch {
	case l.NullableRetryTime && timeInOrder && (byStatus == "" || l.is.FailedIsNew || offered != ""):
		// New rows have no time and stand in order at the head of the index; those with one come beside.
		p.line = isNew + " AND " + next + " IS NULL"
		p.fresh, p.retry, p.freshByTime, inOrder = p.line, l.is.Open+" AND "+due, true, byTime
	case byStatus == "":
		if p.freshByTime = p.retriesByTime; p.freshByTime {
			p.fresh = isNew + " AND " + l.is.Due
		}
		p.sorted, p.freshIndex = true, l.force(cmp.Or(byTime, l.find(l.cols.Status)))
		return diagnosis.List{{ID: diagnosis.TableIndex, Severity: diagnosis.Slow, Reason: "no index returns new rows in order, so each read sorts the backlog",
			Lead: ": ", Fix: diagnosis.SQL(fmt.Sprintf("CREATE INDEX outbox_new ON %s (%s, %s)", l.table, col(l.cols.Status), col(l.cols.ID)))}}
	}
	p.freshIndex = l.force(inOrder)
	found.Note(fmt.Sprintf("new rows are read in order by index %q", inOrder))
	return found
}

// index returns the name of the first index that meets a condition, or "".
func (l *layout) index(meets func(index) bool) string {
	if i := slices.IndexFunc(l.catalog.indexes, meets); i >= 0 {
		return l.catalog.indexes[i].Name
	}
	return ""
}

// find returns an index that begins with these columns.
func (l *layout) find(columns ...string) string {
	return l.index(func(ix index) bool { return ix.starts(columns...) })
}

// findInOrder returns an index that gives the rows that agree in these columns in id order.
func (l *layout) findInOrder(columns ...string) string {
	idIsPrimary := l.index(func(ix index) bool { return ix.Name == "PRIMARY" && len(ix.Columns) == 1 && ix.starts(l.cols.ID) }) != ""
	return l.index(func(ix index) bool {
		endsWithID := idIsPrimary && !ix.cut && len(ix.Columns) == len(columns)
		return ix.starts(append(columns, l.cols.ID)...) || endsWithID && ix.starts(columns...)
	})
}

// uniqueIndex is the one by which rows are found by id.
func (l *layout) uniqueIndex() string {
	return l.index(func(ix index) bool { return ix.Unique && len(ix.Columns) == 1 && ix.starts(l.cols.ID) })
}

func (l *layout) force(index string) string {
	if index == "" {
		return ""
	}
	return " FORCE INDEX (" + ident(index) + ")"
}
