package postgres

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Codes of states in statements.
const (
	codeSent = iota
	codeFailed
	codeDead
	codeNew
)

// markTexts are the statements of Settle.
type markTexts struct {
	fresh   string // all outcomes are SENT, from NEW and without claims: the usual case, with few parameters; "" where there is no such
	sent    string // all outcomes are SENT
	mixed   string
	delete  string // sent rows are deleted
	applied string // which of the outcomes the rows show already
}

func newMarkTexts(l *layout) markTexts {
	if l.cols.Status == "" {
		id, from := l.col(l.cols.ID, "int8"), "unnest($1::int8[], $2::text[]) o(id, event)"
		return markTexts{
			delete:  fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s RETURNING %s::int8", l.table, from, l.sameEvent("TRUE"), id),
			applied: fmt.Sprintf("SELECT o.id FROM %s JOIN %s t ON %s", from, l.table, l.sameEvent("TRUE")),
		}
	}
	fresh := ""
	if !l.delete && (l.claim == event.ClaimLanes || l.claim == event.ClaimSingle && !l.is.FailedIsNew) {
		fresh = l.freshQuery()
	}
	return markTexts{
		fresh: fresh, sent: l.updateQuery(true), mixed: l.updateQuery(false), delete: l.deleteQuery(), applied: l.appliedQuery(),
	}
}

// source is the FROM item of a set of marks.
func (l *layout) source(sentOnly bool) string {
	claim := "timestamptz"
	if l.naive(l.ClaimColumn()) {
		claim = "timestamp"
	}
	arrays := "$1::int8[], $2::int2[], $3::" + claim + "[], $4::int4[], $5::text[], $6::int4[], $7::int8[], $8::text[]"
	names := "id, f, claim, tries, topic, part, off, event"
	if !sentOnly {
		arrays += ", $9::int2[], $10::int2[], $11::int8[], $12::text[]"
		names += ", k, attempt, after, err"
	}
	return "unnest(" + arrays + ") o(" + names + ")"
}

// sameEvent is the condition that a row is the one that an outcome is of, and that more holds of it. Ids may begin anew
// (TRUNCATE … RESTART IDENTITY, a replica that took over and lacks the last ones): an outcome that comes late must not
// meet another event. The event's id is looked at in the row, and never looked up in its index: see byID.
func (l *layout) sameEvent(more string) string {
	if l.tagged {
		more = fmt.Sprintf("(o.event = '' OR %s = o.event) AND (%s)", l.tag(), more)
	} else if l.cols.EventID != "" {
		more = fmt.Sprintf("coalesce(%s, '') = o.event AND (%s)", l.eventID(), more)
	}
	return l.hasID("o.id") + " AND " + byID(more)
}

// hasID joins the table to a list of ids. With a plain =, the planner may walk the whole primary key and compare each
// row with the list, if the statistics show no rows. That happens when they are taken during a bulk insert.
func (l *layout) hasID(id string) string {
	return l.col(l.cols.ID, "int8") + " = ANY (ARRAY[" + id + "])"
}

// asRead is the condition that a row still is as it was read. With lanes SENT needs less, see event.Store.
func (l *layout) asRead(sentOnly bool) string {
	failed, sending := l.is.Values.Failed, l.is.Values.Sending
	if sending == "" {
		sending = l.is.Values.New
	}
	same := fmt.Sprintf("(%s = CASE o.f WHEN %d THEN %s WHEN %d THEN %s ELSE %s END) IS TRUE"+
		" AND (o.claim IS NULL OR %s = o.claim) AND (o.tries < 0 OR %s = o.tries)",
		l.status(), codeNew, l.is.Values.New, codeFailed, failed, sending,
		l.col(l.ClaimColumn(), "timestamptz"), l.attempts())
	if l.claim == event.ClaimLanes && sentOnly {
		same = l.is.Unsettled
	} else if l.claim == event.ClaimLanes {
		same = fmt.Sprintf("CASE o.k WHEN %d THEN %s ELSE %s END", codeSent, l.is.Unsettled, same)
	}
	return l.sameEvent(same)
}

// updateQuery marks rows. No indexed column of the product's own table changes when an event that never
// failed becomes SENT, which makes the update heap-only.
func (l *layout) updateQuery(sentOnly bool) string {
	return l.update(sentOnly, "o.topic", l.source(sentOnly), l.asRead(sentOnly)) + " RETURNING " + l.col(l.cols.ID, "int8") + "::int8"
}

// update is the statement for the outcomes in from, which has the alias o.
func (l *layout) update(sentOnly bool, topic, from, where string) string {
	pick := func(sent, failed, dead, back string) string {
		if sentOnly {
			return sent
		}
		return fmt.Sprintf("CASE o.k WHEN %d THEN %s WHEN %d THEN %s WHEN %d THEN %s ELSE %s END",
			codeSent, sent, codeFailed, failed, codeDead, dead, back)
	}
	var set []string
	add := func(name, expr string) {
		if name != "" {
			set = append(set, quote(name)+" = "+expr)
		}
	}
	sent := l.is.Values.Sent
	if sent == "" {
		sent = l.status()
	}
	add(l.cols.Status, pick(sent, l.is.Values.Failed, l.is.Values.Dead, l.is.Values.New))
	add(l.cols.UpdatedAt, l.clock(l.cols.UpdatedAt))
	keep := func(name string) string { return l.col(name, "text") }
	add(l.cols.SentAt, pick(l.clock(l.cols.SentAt), keep(l.cols.SentAt), keep(l.cols.SentAt), keep(l.cols.SentAt)))
	add(l.cols.KafkaTopic, pick(topic, keep(l.cols.KafkaTopic), keep(l.cols.KafkaTopic), keep(l.cols.KafkaTopic)))
	add(l.cols.KafkaPartition, pick("o.part", keep(l.cols.KafkaPartition), keep(l.cols.KafkaPartition), keep(l.cols.KafkaPartition)))
	add(l.cols.KafkaOffset, pick("o.off", keep(l.cols.KafkaOffset), keep(l.cols.KafkaOffset), keep(l.cols.KafkaOffset)))
	next := l.cols.NextRetryAt
	sentError := sqlstore.KeepRedirect(&l.cols, keep(l.cols.LastError), l.cleared(l.cols.LastError))
	sentNext, lastError := l.cleared(next), pick(sentError, "o.err", "o.err", keep(l.cols.LastError))
	if l.own {
		lastError = sqlstore.KeepNote(l.is.HadSchedule, keep(l.cols.LastError), lastError)
	} else if sentNext != keep(next) {
		sentNext = fmt.Sprintf("CASE WHEN %s THEN %s ELSE %s END", l.is.HadSchedule, keep(next), sentNext)
	}
	add(next, pick(sentNext, l.local(next, "(clock_timestamp() + o.after * interval '1 microsecond')"), l.never(), l.backAt()))
	add(l.cols.LastError, lastError)
	if !sentOnly {
		add(l.cols.RetryCount, l.counted())
	}
	return fmt.Sprintf("UPDATE %s t SET %s FROM %s WHERE %s", l.table, strings.Join(set, ", "), from, where)
}

// freshQuery is updateQuery for rows whose state says all: they were NEW and never claimed, or are marked whatever
// they were read as. The rows name their topic by its place in a list, and how many were marked is all that comes back.
func (l *layout) freshQuery() string {
	const from = "unnest($1::int8[], $2::text[], $3::int4[], $4::int4[], $5::int8[]) o(id, event, topic, part, off)"
	as := l.is.Pending
	if l.claim == event.ClaimLanes {
		as = l.is.Unsettled
	}
	return l.update(true, "($6::text[])[o.topic]", from, l.sameEvent(as))
}

// cleared is NULL where the column takes it.
func (l *layout) cleared(name string) string {
	if c, _ := l.catalog.column(name); c.notNull {
		return l.col(name, "text")
	}
	return "NULL"
}

// never is next_retry_at of a dead row. On the product's own table it keeps the row in the index of rows that
// failed, out of the way of those that are due.
func (l *layout) never() string {
	if l.own {
		return "'infinity'"
	}
	return l.col(l.cols.NextRetryAt, "timestamptz")
}

// backAt is next_retry_at of a row that goes back unsent. With claims any relay must find it, which on the
// product's own table is by the index of due rows.
func (l *layout) backAt() string {
	switch {
	case l.own && l.claim == event.ClaimRows:
		return "clock_timestamp()"
	case l.own:
		return "NULL"
	case l.ResetsReleasedTime():
		next, reset := l.cols.NextRetryAt, "NULL"
		if !l.NullableRetryTime {
			reset = l.local(next, "least("+l.instant(l.cols.CreatedAt)+", "+l.instant(next)+")")
		}
		return fmt.Sprintf("CASE WHEN %s > 0 THEN %s ELSE %s END", l.attempts(), l.col(next, "timestamptz"), reset)
	}
	return l.col(l.cols.NextRetryAt, "timestamptz")
}

// counted is retry_count with the attempt, within the column's type.
func (l *layout) counted() string {
	c, _ := l.catalog.column(l.cols.RetryCount)
	most := map[string]string{"int2": "32767", "int4": "2147483647"}[c.kind]
	if most == "" {
		most = "9223372036854775806"
	}
	return fmt.Sprintf("least(%s::int8 + o.attempt, %s)::%s", l.attempts(), most, c.kind)
}

func (l *layout) deleteQuery() string {
	return fmt.Sprintf("DELETE FROM %s t USING %s WHERE %s RETURNING %s::int8",
		l.table, l.source(true), l.asRead(true), l.col(l.cols.ID, "int8"))
}

// appliedQuery finds the marks that stand in the table already, for a Settle that is repeated after its answer
// was lost.
func (l *layout) appliedQuery() string {
	sent := l.col(l.cols.ID, "int8") + " IS NULL"
	if !l.delete {
		sent = l.status() + " = " + l.is.Values.Sent
		if l.cols.KafkaOffset != "" {
			sent += fmt.Sprintf(" AND %s = o.off", l.col(l.cols.KafkaOffset, "int8"))
		}
	}
	return fmt.Sprintf("SELECT o.id FROM %s LEFT JOIN %s t ON %s WHERE CASE o.k WHEN %d THEN %s WHEN %d THEN %s = %s WHEN %d THEN %s = %s ELSE %s = %s END",
		l.source(false), l.table, l.sameEvent("TRUE"), codeSent, sent, codeFailed, l.status(), l.is.Values.Failed,
		codeDead, l.status(), l.is.Values.Dead, l.status(), l.is.Values.New)
}
