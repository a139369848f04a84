package sqlite

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// describe implements table.Plan.Describe.
func (s *tableDriver) describe(a *sqlstore.Admin) {
	l := s.layout()
	a.Dialect, a.Indexes = l.dialect(), l.indexes()
	a.ScheduleIndex = diagnosis.SQL(l.offerScheduleIndex())
	a.KeyTerm, a.TimeTerm = l.key, func(column string) string {
		return strings.ReplaceAll(columnMillis(col(column)), "\n", " ") // Each line of advice is a remedy of its own.
	}
}

// windowRows is how far on each side of the first new row admin commands look for rows outside the retry index.
const windowRows = 10_000

func (l *layout) indexes() sqlstore.Indexes {
	if l.own {
		start := fmt.Sprintf("coalesce((SELECT rowid FROM %s WHERE %s ORDER BY rowid LIMIT 1), (SELECT max(rowid) FROM %s))", l.fresh, l.is.Pending, l.table)
		return sqlstore.Indexes{
			NewSource: l.fresh, RareSource: l.rest, Partial: col(l.cols.NextRetryAt) + " IS NOT NULL", Star: "rowid AS rowid, *",
			StatusChecked: strings.Contains(l.catalog.create, "CHECK (status IN ('NEW', 'SENDING', 'SENT', 'FAILED', 'DEAD'))"),
			Window: func(context.Context, int) string {
				return fmt.Sprintf("(SELECT rowid AS rowid, * FROM %s WHERE rowid BETWEEN %[2]s - %[3]d AND %[2]s + %[3]d)", l.table, start, windowRows)
			},
		}
	}
	for _, ix := range l.catalog.indexes {
		if l.cols.Status != "" && !ix.Partial && strings.EqualFold(ix.Columns[0], l.cols.Status) {
			from := l.table + " INDEXED BY " + col(ix.Name)
			return sqlstore.Indexes{NewSource: from, RareSource: from, StatusSource: from}
		}
	}
	// Forcing a partial index that does not cover a state would be an error, so the planner chooses.
	return sqlstore.Indexes{NewSource: l.table, RareSource: l.table}
}

func (l *layout) dialect() sqlstore.Dialect {
	d := sqlstore.Dialect{
		Table: l.table, Row: "rowid", Key: l.key, Payload: payload(l.cols.Payload),
		Now: now + " * 1000", Is: l.is, Tag: l.tag(""),
		Contains: "instr", Text: text,
		Micros: func(column string) string { return columnMillis(col(column)) + " * 1000" },
		Clock:  func(column string) string { return l.clocks[column].at("'now'", "") },
		Compare: func(column, operator string, micros int64) string {
			return fmt.Sprintf("%s %s %d", columnMillis(col(column)), operator, micros/1000)
		},
		EventID: l.eventID,
		EventIDs: func(ids []string, bind func(any) string) string {
			params := make([]string, len(ids))
			for i, id := range ids {
				id = strings.TrimPrefix(id, l.prefix)
				params[i] = fmt.Sprintf("%s, x'%x'", bind(id), id) // any column may hold a BLOB, which never equals text
			}
			return l.eventColumn() + " IN (" + strings.Join(params, ", ") + ")"
		},
		PrependError: func(note string) string {
			return fmt.Sprintf("%s || coalesce(': ' || nullif(%s, ''), '')", lit(errorText(note)), col(l.cols.LastError))
		},
	}
	if l.own {
		d.Never = lit(never)
	}
	return d
}

// eventColumn is the bare column, so that its index serves.
func (l *layout) eventColumn() string { return col(cmp.Or(l.cols.EventID, l.cols.ID)) }
