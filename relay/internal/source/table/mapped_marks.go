package table

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// receiptsPerStatement is small because every row searches the statement's list of receipts.
const receiptsPerStatement = 200

// assignments maps columns to SQL expressions. The column "" is ignored.
type assignments map[string]string

// complete adds updated_at, and keeps ON UPDATE CURRENT_TIMESTAMP from changing a time that the relay reads.
func (s *Store) complete(sets assignments) assignments {
	c := &s.m.Columns
	all := assignments{}
	for _, column := range append([]string{c.CreatedAt, c.NextRetryAt, c.SentAt}, s.order...) {
		if s.column(column).AutoUpdate {
			all[column] = s.col(column)
		}
	}
	if !slices.Contains(s.order, c.UpdatedAt) {
		all[c.UpdatedAt] = s.clock(c.UpdatedAt)
	}
	maps.Copy(all, sets)
	delete(all, "")
	return all
}

// completeDelay is complete for the text of an assignment to next_retry_at.
func (s *Store) completeDelay(set string) string {
	sets := s.complete(nil)
	delete(sets, s.m.Columns.NextRetryAt)
	for _, column := range slices.Sorted(maps.Keys(sets)) {
		set += ", " + s.sql.Quote(column) + " = " + sets[column]
	}
	return set
}

// update returns the statement that changes those of rows that meet a condition.
func (s *Store) update(rows []event.RowID, sets assignments, condition string) string {
	sets = s.complete(sets)
	list := db.Join(slices.Sorted(maps.Keys(sets)), ", ", func(column string) string { return s.sql.Quote(column) + " = " + sets[column] })
	return fmt.Sprintf("UPDATE %s AS t%s SET %s WHERE %s AND %s", s.Table, s.idIndex, list, s.rowsIn(rows), unindexed(condition))
}

// delete returns the statement that deletes those of rows that meet a condition.
func (s *Store) delete(rows []event.RowID, condition string) string {
	condition = unindexed(condition)
	if payload := s.m.InputsOf(mapping.Payload); s.idIndex != "" && len(payload) > 0 {
		condition += " AND " + mysqldialect.BeyondIndex(s.col(s.m.Inputs[payload[0]]))
	}
	return fmt.Sprintf("%s WHERE %s AND %s", s.sql.Delete(s.Table, s.idIndex), s.rowsIn(rows), condition)
}

// statusValue is the literal to write for one of s.states, or for New if the table has no value for it.
func (s *Store) statusValue(configured string) string {
	values := append(s.ownValues(configured), s.m.Pending...)
	if len(values) == 0 {
		return "NULL"
	}
	return s.value(s.m.Columns.Status, values[0])
}

// markSent returns the statements that mark or delete published rows that meet a condition, which is built
// for the rows of each statement.
func (s *Store) markSent(outs []event.Outcome, condition func([]event.RowID) string) (statements []string) {
	c, size := &s.m.Columns, s.rowsPerStatement()
	if c.KafkaTopic+c.KafkaPartition+c.KafkaOffset != "" {
		size = min(size, receiptsPerStatement)
	}
	for part := range slices.Chunk(outs, size) {
		if rows := RowsOf(part); s.deletes() {
			statements = append(statements, s.delete(rows, condition(rows)+" AND "+s.asRead(part)))
		} else {
			statements = append(statements, s.update(rows, s.sentValues(part), condition(rows)+" AND "+s.asRead(part)))
		}
	}
	return statements
}

func (s *Store) sentValues(outs []event.Outcome) assignments {
	c := &s.m.Columns
	sets := assignments{c.Status: s.statusValue(s.states.Sent), c.SentAt: s.clock(c.SentAt)}
	if s.column(c.LastError).Nullable {
		sets[c.LastError] = "NULL"
	}
	if s.options.Table.Own { // takes the row out of the index of retries; last_error is assigned first
		scheduled := fmt.Sprintf("%s > %s AND %s", s.micros(c.NextRetryAt), s.micros(c.CreatedAt), s.oneOf(c.Status, s.m.Pending))
		sets[c.LastError], sets[c.NextRetryAt] = sqlstore.KeepNote(scheduled, s.col(c.LastError), "NULL"), "NULL"
	}
	receipt := func(column string, value func(event.Receipt) string) {
		if column != "" {
			sets[column] = "CASE " + s.rowID() + db.Join(outs, "", func(o event.Outcome) string {
				return " WHEN " + s.rowLiteral(o.Row) + " THEN " + value(o.Receipt)
			}) + " END"
		}
	}
	receipt(c.KafkaTopic, func(r event.Receipt) string { return s.fitted(c.KafkaTopic, s.sql.Literal(r.Topic)) })
	receipt(c.KafkaPartition, func(r event.Receipt) string { return strconv.Itoa(int(r.Partition)) })
	receipt(c.KafkaOffset, func(r event.Receipt) string { return strconv.FormatInt(r.Offset, 10) })
	for _, a := range s.m.OnSent {
		if sets[a.Column] = s.value(a.Column, a.Value); a.Now {
			sets[a.Column] = s.timeValue(a.Column, fmt.Sprintf("%s + %d", s.sql.Now(), a.Offset.Microseconds()))
		}
	}
	return sets
}

// retryValues copies a companion row into the columns that the table has for it, for other software to see. It is
// empty if there are none. state is StateFailed or StateDead.
func (s *Store) retryValues(state event.State) assignments {
	c := &s.m.Columns
	stored := func(expr string) string {
		return "(SELECT " + expr + " FROM " + s.companion + " c WHERE c.row_id = " + s.rowID() + ")"
	}
	attempts, status := s.sql.FitInteger(s.ref(c.RetryCount), "c.attempts"), s.states.Dead
	sets := assignments{c.RetryCount: stored(attempts), c.LastError: stored(s.fitted(c.LastError, "c.last_error"))}
	if state == event.StateFailed {
		status, sets[c.NextRetryAt] = s.states.Failed, stored(s.timeValue(c.NextRetryAt, "c.next_retry_at"))
	}
	if s.m.Marker == mapping.ByStatus && s.states.Sending+s.states.Failed+s.states.Dead != "" {
		sets[c.Status] = s.statusValue(status)
	}
	delete(sets, "")
	return sets
}

// fitted cuts a text to the column's length and character set.
func (s *Store) fitted(column, text string) string {
	return fmt.Sprintf("substr(%s, 1, %d)", s.sql.FitText(s.ref(column), text), cmp.Or(s.column(column).MaxChars, maxErrorChars))
}

// RowsOf returns the row ids of outcomes.
func RowsOf(outs []event.Outcome) []event.RowID {
	rows := make([]event.RowID, len(outs))
	for i := range outs {
		rows[i] = outs[i].Row
	}
	return rows
}
