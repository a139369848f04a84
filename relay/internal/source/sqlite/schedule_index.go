package sqlite

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// scheduleIndex names the index that doctor offers for Postrider's own table. The table's two indexes have scheduled rows
// among the others, so without this one each read passes them all.
const scheduleIndex = "postrider_scheduled"

// sortableTime is the second term of that index. It is NULL for a row without a time. A UTC time that compares as text is
// itself, and any other value is the empty text, so a due row never sorts after the current time. The service's own SQLite computes it too,
// so it uses no date function, whose result may differ between versions.
func (l *layout) sortableTime() string {
	return fmt.Sprintf("CASE WHEN %[1]s GLOB '????-[01][0-9]-[0-3][0-9]T??:??:??.???Z' OR %[1]s GLOB '????-[01][0-9]-[0-3][0-9] ??:??:??' THEN %[1]s WHEN %[1]s IS NOT NULL THEN '' END",
		col(l.cols.NextRetryAt))
}

// offerScheduleIndex implements sqlstore.Indexes.ScheduleIndex.
func (l *layout) offerScheduleIndex() string {
	if !l.own || l.is.Scheduled == "FALSE" || l.is.FailedIsNew || l.byTime != "" {
		return ""
	}
	return fmt.Sprintf("CREATE INDEX %s ON %s (%s, %s)", scheduleIndex, l.table, col(l.cols.Status), l.sortableTime())
}

func (l *layout) findScheduleIndex(ctx context.Context, db *sql.DB) error {
	if l.byTime = ""; l.offerScheduleIndex() == "" {
		return nil
	}
	from := l.table + " INDEXED BY " + scheduleIndex
	p, err := l.explain(ctx, db, from, l.untimed()+" ORDER BY rowid")
	if p.search && !p.sorts {
		l.byTime = from
	}
	return err
}

func (l *layout) untimed() string { return l.is.Pending + " AND " + l.sortableTime() + " IS NULL" }

// scanByScheduleIndex changes what describeScan has chosen.
func (l *layout) scanByScheduleIndex() {
	t := &l.scan
	t.New, t.Backlog = scan.Source{From: l.byTime, Where: l.untimed(), InOrder: true}, l.untimed()
	t.Timed = scan.Source{From: l.byTime, Where: fmt.Sprintf("%s AND %s <= %s AND %s", l.is.Pending, l.sortableTime(), clock{}.at("'now'", ""), l.is.Due)}
	t.Retries = []scan.Source{{From: l.byTime, Where: l.retryWhere()}, t.Timed}
	t.Abandoned.From, t.BlockersFrom = l.byTime, l.byTime
	t.FindsOldest = false // A scheduled row below the oldest new one may yet be sent, and fail.
}
