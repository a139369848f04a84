package mysql

import (
	"cmp"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

func (l *layout) sentSQL(where string) string {
	if l.delete {
		return "DELETE t FROM " + l.joined() + " WHERE " + where
	}
	if l.notes() { // see scheduledSQL
		where += " AND (" + l.was.HadSchedule + ") IS NOT TRUE"
	}
	return "UPDATE " + l.joined() + " SET " + l.keepTimes(strings.Join(l.sentSets(), ", ")) + " WHERE " + where
}

// scheduledSQL marks the rows that sentSQL leaves out, so that other marks need not write a TEXT column.
func (l *layout) scheduledSQL(where string) string {
	sets := append(l.sentSets(), was(l.cols.LastError)+" = "+quote(sqlstore.ScheduledNote))
	return "UPDATE " + l.joined() + " SET " + l.keepTimes(strings.Join(sets, ", ")) + " WHERE " + where + " AND " + l.was.HadSchedule
}

// notes reports whether marks write sqlstore.ScheduledNote rather than keep the time.
func (l *layout) notes() bool {
	c, _ := l.catalog.column(l.cols.LastError)
	return l.plan.byTimeOnly && l.NullableRetryTime && !l.delete && c.length > 4*maxError
}

// otherSQL is empty when nothing can be written to a row that was not sent.
func (l *layout) otherSQL() string {
	if len(l.written()) == 0 {
		return ""
	}
	return "UPDATE " + l.joined() + " SET " + l.keepTimes(strings.Join(l.otherSets(), ", ")) + " WHERE " + l.markWhere()
}

// joined is the outcomes as a table, and the rows by primary key, as far as they still are the event's. The order is
// forced, since an optimizer without statistics might walk the table instead.
func (l *layout) joined() string {
	return fmt.Sprintf(`JSON_TABLE(?, '$[*]' COLUMNS (
n DECIMAL(20) PATH '$[0]', was INT PATH '$[1]', claim VARCHAR(32) PATH '$[2]', state INT PATH '$[3]', attempt INT PATH '$[4]',
wait BIGINT PATH '$[5]', event BIGINT PATH '$[6]', error VARCHAR(%d) CHARACTER SET utf8mb4 PATH '$[7]', topic VARCHAR(249) PATH '$[8]',
part INT PATH '$[9]', place BIGINT PATH '$[10]')) d STRAIGHT_JOIN %s t%s ON t.%s = d.n%s`,
		maxError, l.table, l.force(l.uniqueIndex()), col(l.cols.ID), l.sameEvent())
}

// sameEvent is the condition that a row is that of the outcome's event. Ids may begin anew (TRUNCATE, a replica that took
// over and lacks the last ones): an outcome that comes late must not meet another event. Checksums are compared: they
// are numbers, so no collation is asked here either, and the server buffers no texts.
func (l *layout) sameEvent() string {
	if tag := l.tag(was); tag != "NULL" {
		return " AND d.event IN (-1, " + tag + ")"
	} else if l.cols.EventID == "" {
		return ""
	}
	event := strings.ReplaceAll(l.bytesOf(l.cols.EventID), col(l.cols.EventID), was(l.cols.EventID))
	return " AND COALESCE(CRC32(" + l.prefixed(event) + "), 0) = d.event"
}

// The states in the JSON are numbers, so that no collation is asked whether two words are the same.
var markStates = []event.State{event.StateNew, event.StateSending, event.StateSent, event.StateFailed, event.StateDead}

// encode writes the outcomes as JSON, by hand: this is the hot path of the marks.
func (l *layout) encode(outs []event.Outcome) string {
	b := make([]byte, 0, 64*len(outs)+2)
	b = append(b, '[')
	tagged := l.tag(was) != "NULL"
	for i := range outs {
		o := &outs[i]
		if i > 0 {
			b = append(b, ',')
		}
		b = appendText(append(b, '['), string(o.Row)) // as a JSON number, MySQL wraps an id above 2^63 to a negative one
		from := o.From
		if from == event.StateDead { // that a row is DEAD does not say that it was not given up since
			from = event.StateNew
		}
		b = appendNumbers(b, int64(slices.Index(markStates, from)))
		b = appendText(append(b, ','), o.Claim)
		attempt, wait := int64(0), int64(0)
		if o.Attempt {
			attempt = 1
		}
		if o.RetryAfter > 0 { // never early
			wait = o.RetryAfter.Microseconds() + l.roundUp(l.cols.NextRetryAt)
		}
		eventID := int64(crc32.ChecksumIEEE([]byte(o.EventID)))
		if tagged {
			eventID, _ = strconv.ParseInt(cmp.Or(o.Tag, "-1"), 10, 64)
		}
		b = appendNumbers(b, int64(slices.Index(markStates, o.State)), attempt, wait, eventID)
		switch o.State {
		case event.StateSent:
			b = appendText(append(b, ",null,"...), o.Receipt.Topic)
			b = appendNumbers(b, int64(o.Receipt.Partition), o.Receipt.Offset)
		case event.StateFailed, event.StateDead:
			b = appendText(append(b, ','), l.cutError(o.LastError))
		}
		b = append(b, ']')
	}
	return string(append(b, ']'))
}

func appendNumbers(b []byte, ns ...int64) []byte {
	for _, n := range ns {
		b = strconv.AppendInt(append(b, ','), n, 10)
	}
	return b
}

// appendText writes a JSON string.
func appendText(b []byte, s string) []byte {
	plain := !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' })
	if !plain {
		text, _ := json.Marshal(s) // a string is always encodable
		return append(b, text...)
	}
	return append(append(append(b, '"'), s...), '"')
}

// maxError is the longest error that is kept, in characters.
const maxError = 1000

// cutError makes an error fit its column: valid text without NUL.
func (l *layout) cutError(s string) string {
	c, ok := l.catalog.column(l.cols.LastError)
	if !ok {
		return ""
	}
	text := []rune(strings.ReplaceAll(strings.ToValidUTF8(s, ""), "\x00", ""))
	text = text[:min(len(text), c.MaxChars, maxError)]
	highest, wide := map[string]rune{"utf8mb4": unicode.MaxRune, "utf8mb3": 0xFFFF, "utf8": 0xFFFF}[c.Charset]
	for i, r := range text {
		if r > highest && (wide || r > unicode.MaxASCII) { // MariaDB fails the mark on a character that it cannot convert.
			text[i] = '?'
		}
	}
	return string(text)
}

// markWhere is the condition: the row is in the state and under the claim in which it was read.
func (l *layout) markWhere() string {
	var where []string
	if l.cols.Status != "" {
		where = append(where, was(l.cols.Status)+" = "+l.wordOf("d.was"))
	}
	next := was(l.cols.NextRetryAt)
	switch {
	case l.claim == event.ClaimRows:
		where = append(where, fmt.Sprintf("IF(LENGTH(d.claim) = 0, d.state = 2, %s = CAST(d.claim AS DATETIME(6)))", was(l.ClaimColumn())))
	case l.cols.NextRetryAt != "":
		// A row was due when it was read. One that says FAILED already, and was FAILED then, is told by
		// its new time. An expired claim (1) is due whatever that column says.
		where = append(where, fmt.Sprintf("(%s IS NULL OR %s <= NOW(6) OR d.was = 1)", next, next))
	}
	if len(where) == 0 {
		return "TRUE"
	}
	return strings.Join(where, " AND ")
}

// wordOf turns a number of markStates into the table's word.
func (l *layout) wordOf(expr string) string {
	words := make([]string, len(markStates))
	for i, st := range markStates {
		words[i] = quote(state.Word(l.Values, st))
	}
	return "ELT(" + expr + " + 1, " + strings.Join(words, ", ") + ")"
}

// was is a column of the row before the mark.
func was(name string) string { return "t." + col(name) }

// assignments collects what to set, for the columns that the table has.
type assignments []string

func (a *assignments) set(name, format string, args ...any) {
	if name != "" {
		*a = append(*a, was(name)+" = "+fmt.Sprintf(format, args...))
	}
}

// sentSets mark a row as sent, with its receipt. The retry time comes first, since the server may let an assignment see
// the ones before it.
func (l *layout) sentSets() []string {
	var a assignments
	if l.NullableRetryTime && l.plan.byTimeOnly {
		a.set(l.cols.NextRetryAt, "NULL")
	} else if l.NullableRetryTime {
		a.set(l.cols.NextRetryAt, "IF(%s, %s, NULL)", l.was.HadSchedule, was(l.cols.NextRetryAt))
	}
	a.set(l.cols.Status, "%s", quote(l.Values.Sent))
	a.set(l.cols.UpdatedAt, "%s", l.now(l.cols.UpdatedAt))
	a.set(l.cols.SentAt, "%s", l.now(l.cols.SentAt))
	a.set(l.cols.KafkaTopic, "d.topic")
	a.set(l.cols.KafkaPartition, "d.part")
	a.set(l.cols.KafkaOffset, "d.place")
	if c, ok := l.catalog.column("padding"); ok && l.own && !l.KeepsPadding { // so that the row does not grow: see the schema
		a.set(c.Name, "''")
	}
	return a
}

// otherSets mark a row as failed, dead or handed back.
func (l *layout) otherSets() []string {
	const released, failed = "d.state = 0", "d.state = 3"
	var a assignments
	if c, ok := l.catalog.column(l.cols.LastError); ok {
		value := fmt.Sprintf("COALESCE(CONVERT(d.error USING %s), %s)", c.Charset, was(c.Name))
		if l.notes() {
			value = sqlstore.KeepNote(l.was.HadSchedule, was(c.Name), value)
		}
		a.set(c.Name, "%s", value)
	}
	if l.cols.Status != "" {
		// A claimed row that goes back unsent is again what it was before the claim.
		a.set(l.cols.Status, "IF(%s AND %s, %s, %s)", released, l.FailedBeforeClaim(was, false), quote(l.Values.Failed), l.wordOf("d.state"))
	}
	count, _ := l.catalog.column(l.cols.RetryCount)
	a.set(count.Name, "%s", mysqldialect.SQL.FitInteger(backend.Ref{Column: count.Column}, l.attempts(was)+" + d.attempt"))
	rest := "NULL"
	if !l.NullableRetryTime {
		rest = was(l.cols.NextRetryAt)
	}
	back := was(l.cols.NextRetryAt)
	if l.ResetsReleasedTime() {
		reset := "NULL"
		if !l.NullableRetryTime {
			reset = fmt.Sprintf("IF(%[1]s < %[2]s, %[1]s, %[2]s)", was(l.cols.CreatedAt), back)
		}
		back = fmt.Sprintf("IF(%s, %s, %s)", l.FailedBeforeClaim(was, false), back, reset)
	}
	a.set(l.cols.NextRetryAt, "CASE WHEN %s THEN NOW(6) + INTERVAL d.wait MICROSECOND WHEN %s THEN %s ELSE %s END", failed, released, back, rest)
	a.set(l.cols.UpdatedAt, "%s", l.now(l.cols.UpdatedAt))
	return a
}
