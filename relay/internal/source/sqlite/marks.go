package sqlite

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// outcomes is the JSON parameter as a table of one column, whose name is no other's.
const outcomes = "SELECT value AS postrider_v FROM json_each(?)"

// The fields of an outcome in the JSON.
const (
	markRow = iota
	markFrom
	markState
	markKind // S sent, F failed, D dead, N back to new
	markClaim
	markEvent
	markAttempt
	markDelay // seconds
	markError
	markTopic
	markPartition
	markOffset
	markTag
	markEventHex
)

func (l *layout) encode(outs []event.Outcome) (string, error) {
	rows := make([][]any, len(outs))
	for i, o := range outs {
		eventID := strings.TrimPrefix(o.EventID, l.prefix)
		row := []any{json.Number(o.Row), state.Word(l.Values, o.From), state.Word(l.Values, o.State), "N", o.Claim, eventID, 0, "+0 seconds", nil, nil, nil, nil, o.Tag}
		if l.guarded {
			row = append(row, fmt.Sprintf("%X", eventID)) // JSON cannot carry a binary id
		}
		if o.Attempt {
			row[markAttempt] = 1
		}
		switch o.State {
		case event.StateSent:
			row[markKind] = "S"
			row[markTopic], row[markPartition], row[markOffset] = o.Receipt.Topic, o.Receipt.Partition, o.Receipt.Offset
		case event.StateFailed:
			row[markKind], row[markDelay], row[markError] = "F", l.delay(o.RetryAfter), errorText(o.LastError)
		case event.StateDead:
			row[markKind], row[markError] = "D", errorText(o.LastError)
		}
		rows[i] = row
	}
	text, err := json.Marshal(rows)
	return string(text), err
}

// errorMax bounds last_error, in bytes.
const errorMax = 60_000

// errorText keeps what every reader of the column can take: valid text without NUL, of bounded length.
func errorText(s string) string {
	if len(s) > errorMax {
		s = s[:errorMax]
	}
	return strings.ReplaceAll(strings.ToValidUTF8(s, ""), "\x00", "")
}

// delay is a modifier of SQLite's time functions. A column of whole seconds is rounded up: never early.
func (l *layout) delay(d time.Duration) string {
	if l.clocks[l.cols.NextRetryAt].kind == clockSeconds && d > 0 {
		d += time.Second - time.Millisecond
	}
	return fmt.Sprintf("+%.3f seconds", max(0, d.Seconds()))
}

func given(field int) string { return fmt.Sprintf("(postrider_v ->> %d)", field) }

// markWhere is the condition: the row is in the state and under the claim in which it was read. With lanes
// SENT needs less: that Kafka has the record is the newer truth than a verdict of a relay that did not know yet
// that it had lost the lane. What a person gave up stays so.
func (l *layout) markWhere() string {
	where := append([]string{"t.rowid = " + given(markRow)}, l.guard()...)
	same := l.asRead()
	if l.claim != event.ClaimLanes || len(same) == 0 {
		return strings.Join(append(where, same...), " AND ")
	}
	return fmt.Sprintf("%s AND iif(%s = 'S', %s, %s)", strings.Join(where, " AND "), given(markKind), l.is.Unsettled, strings.Join(same, " AND "))
}

// asRead is the condition of a row's state and claim, in parts.
func (l *layout) asRead() (where []string) {
	if l.cols.Status != "" {
		where = append(where, "t."+col(l.cols.Status)+" = "+given(markFrom))
	}
	switch {
	case l.claim == event.ClaimRows:
		where = append(where, fmt.Sprintf("(CAST(t.%s AS TEXT) = %[2]s OR %[2]s = '' AND %[3]s = 'S')", col(l.ClaimColumn()), given(markClaim), given(markKind)))
	case l.cols.NextRetryAt != "":
		// A row was due when it was read. One that says FAILED already, and was FAILED then, is told by
		// its new time. An expired claim is due whatever that column says.
		where = append(where, fmt.Sprintf("(%s IS NULL OR %s OR %s)", col(l.cols.NextRetryAt), l.due(), l.alive(l.is.Claimed)))
	}
	return where
}

// guard is the condition that the row still is the event's, where ids may name another row later.
func (l *layout) guard() (conditions []string) {
	if tag := l.tag("t."); tag != "NULL" {
		conditions = append(conditions, fmt.Sprintf("%s IN ('', %s)", given(markTag), tag))
	}
	if !l.guarded {
		return conditions
	}
	event := cmp.Or(l.cols.EventID, l.cols.ID)
	// hex() does not match the text of a UTF-16 database.
	return append(conditions, fmt.Sprintf("(CAST(t.%[1]s AS TEXT) = %[2]s OR hex(t.%[1]s) = %[3]s)", col(event), given(markEvent), given(markEventHex)))
}

// sets are the assignments of an outcome, for the columns that the table has.
func (l *layout) sets() []string {
	var sets []string
	set := func(name, format string, args ...any) {
		if name != "" {
			sets = append(sets, col(name)+" = "+fmt.Sprintf(format, args...))
		}
	}
	at := func(name string) string { return l.clocks[name].at("'now'", "") }
	kind, wasFailed := given(markKind), l.FailedBeforeClaim(col, l.own)
	if l.cols.Status != "" {
		// A claimed row that goes back unsent is again what it was before the claim.
		set(l.cols.Status, "iif(%s = 'N' AND %s, %s, %s)", kind, wasFailed, lit(l.Values.Failed), given(markState))
	}
	set(l.cols.RetryCount, "%s + %s", l.retries(), given(markAttempt))
	if l.cols.NextRetryAt != "" {
		was := col(l.cols.NextRetryAt)
		rest, dead := "NULL", "NULL"
		if !l.NullableRetryTime {
			rest, dead = was, was
		}
		if l.own {
			dead = lit(never)
		} else {
			rest = fmt.Sprintf("iif(%s, %s, %s)", l.is.HadSchedule, was, rest)
		}
		released := was
		if created := col(l.cols.CreatedAt); l.ResetsReleasedTime() && !l.NullableRetryTime {
			released = fmt.Sprintf("iif(NOT %s AND %s < %s, %s, %s)", wasFailed, columnMillis(created), now, created, was)
		} else if l.own || l.ResetsReleasedTime() { // it is the claim's time now
			released = fmt.Sprintf("iif(%s, %s, NULL)", wasFailed, was)
		}
		set(l.cols.NextRetryAt, "CASE %s WHEN 'F' THEN %s WHEN 'D' THEN %s WHEN 'N' THEN %s ELSE %s END", kind,
			l.clocks[l.cols.NextRetryAt].at("'now'", given(markDelay)), dead, released, rest)
	}
	if c, ok := l.catalog.column(l.cols.LastError); ok {
		none := "NULL"
		if !c.Nullable {
			none = "''"
		}
		none = sqlstore.KeepRedirect(&l.cols, col(c.Name), none)
		value := fmt.Sprintf("CASE %s WHEN 'S' THEN %s ELSE coalesce(%s, %s) END", kind, none, given(markError), col(c.Name))
		if l.own {
			value = sqlstore.KeepNote(l.is.HadSchedule, col(c.Name), value)
		}
		set(c.Name, "%s", value)
	}
	set(l.cols.UpdatedAt, "%s", at(l.cols.UpdatedAt))
	set(l.cols.SentAt, "CASE %s WHEN 'S' THEN %s ELSE %s END", kind, at(l.cols.SentAt), col(l.cols.SentAt))
	set(l.cols.KafkaTopic, "coalesce(%s, %s)", given(markTopic), col(l.cols.KafkaTopic))
	set(l.cols.KafkaPartition, "coalesce(%s, %s)", given(markPartition), col(l.cols.KafkaPartition))
	set(l.cols.KafkaOffset, "coalesce(%s, %s)", given(markOffset), col(l.cols.KafkaOffset))
	return sets
}

func (l *layout) updateSQL() string {
	return fmt.Sprintf("UPDATE %s AS t SET %s FROM (%s) WHERE %s RETURNING rowid",
		l.table, strings.Join(l.sets(), ", "), outcomes, l.markWhere())
}

// deleteSQL names the rows by a list first, so that the rows are found by their number.
func (l *layout) deleteSQL() string {
	return fmt.Sprintf(`DELETE FROM %[1]s WHERE rowid IN (%[2]s) RETURNING rowid`, l.table, l.checkSQL())
}

// checkSQL names the rows that are as they were read.
func (l *layout) checkSQL() string {
	return fmt.Sprintf("SELECT t.rowid FROM (%s) CROSS JOIN %s AS t WHERE %s", outcomes, l.table, l.markWhere())
}
