package mysql

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// describe implements table.Plan.Describe.
func (s *tableDriver) describe(a *sqlstore.Admin) {
	l := s.layout()
	id, _ := l.catalog.column(l.cols.ID)
	a.Dialect, a.ReusesIDs = l.dialect(), !id.Generated // InnoDB's counter survives a restart.
	a.Indexes = sqlstore.Indexes{IDSource: l.table + l.force(l.uniqueIndex()), NewSource: l.table + l.plan.statusIndex, RareSource: l.table + l.plan.statusIndex}
	if l.is.Scheduled != "FALSE" && l.NullableRetryTime && !l.DefaultRetryTime && l.plan.line == l.is.Pending {
		a.ScheduleIndex = diagnosis.SQL(fmt.Sprintf("CREATE INDEX %s ON %s (%s, %s, %s)", scheduleIndex, l.table, col(l.cols.Status), col(l.cols.NextRetryAt), col(l.cols.ID)))
	}
	// An ENUM is indexed by position but compared as text, so its index serves no range.
	if c, _ := l.catalog.column(l.cols.Status); l.plan.statusIndex != "" && c.Type != "enum" {
		a.StatusSource = a.RareSource
	}
}

func (l *layout) dialect() sqlstore.Dialect {
	return sqlstore.Dialect{
		Table: l.table, Row: col(l.cols.ID), Key: l.key, Payload: col(l.cols.Payload),
		Now: mysqldialect.Micros("NOW(6)"), Is: l.is, Tag: l.tag(col),
		Contains: "INSTR", Text: l.textOf, Clock: l.now, ExtraSet: l.keepTimes,
		Micros: func(column string) string {
			micros := mysqldialect.Micros(col(column))
			if column == l.cols.NextRetryAt { // an event may be scheduled beyond the range of UNIX_TIMESTAMP
				return fmt.Sprintf("IF(%[1]s >= '2038-01-19', TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %[1]s), %[2]s)", col(column), micros)
			}
			return micros
		},
		Compare: func(column, operator string, micros int64) string {
			return fmt.Sprintf("%s %s FROM_UNIXTIME(%d * 0.000001)", col(column), operator, micros)
		},
		EventID: l.eventID(),
		EventIDs: func(ids []string, bind func(any) string) string {
			for _, id := range ids {
				bind(strings.TrimPrefix(id, l.prefix))
			}
			return l.eventIs(len(ids))
		},
		PrependError: func(note string) string {
			c, _ := l.catalog.column(l.cols.LastError)
			size := min(c.length, 4*maxError)
			if !strings.HasSuffix(c.Type, "char") { // the length of TEXT is in bytes
				size /= 4
			}
			return fmt.Sprintf("LEFT(CONCAT(CONVERT(%[2]s USING %[3]s), IF(COALESCE(%[1]s, '') = '', '', CONCAT(': ', %[1]s))), %[4]d)",
				col(c.Name), quote(l.cutError(note)), c.Charset, size)
		},
	}
}
