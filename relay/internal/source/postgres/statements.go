package postgres

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// statements are the texts of all reads, made once. Their results have the columns of recordColumns. Those of
// some lanes have one parameter more, which names the lanes; lookup has the most rows after it.
type statements struct {
	plain          string // after, most, window; "" where rows cannot be weighed exactly
	forward        string // after, limit, bytes, window
	forwardBlocked string // and the closed keys
	lookup         string // lows, highs, limit, bytes
	replay         string // from, to, limit, bytes, window, keys
	due            string // page, limit, bytes; "" when there is nothing to look for
	anyDue         string // a condition that holds if due may have rows; "" unless an index serves it
	reclaim        string // like due
	dueExact       string // and closed keys, heads, busy
	reclaimExact   string // likewise
	scheduled      string // limit, bytes, closed keys, busy, keys in replay, whether to return those or the others
	nextScheduled  string
	below          string // up to, busy, closed keys, limit
	early          string // the same, since when, and whether to include scheduled rows
	passed         string // up to, closed keys
	doubts         string // busy, closed keys, limit
	locks          string // own processes
	claim          string // ids, limit, bytes
}

// recordColumns name the columns of every read, in order.
var recordColumns = []string{
	"id", "kind", "st", "wait", "key", "event_id", "aggregate_type", "aggregate_id", "event_type", "topic",
	"attempts", "created", "headers", "payload", "stamp", "size",
}

// isDue is the condition that the scanned row r is due.
var isDue = pgscan.KindDue.Condition("r")

// newStatements makes the texts for the whole table, or for some lanes of it: there rows of other lanes are of
// no kind that comes. Rows of keys that are named need no look at their lane.
func newStatements(l *layout, laned bool) *statements {
	id := "t." + quote(l.cols.ID)
	s := &statements{}
	lane := func(param int) string {
		if !laned {
			return ""
		}
		return l.inLane(param)
	}
	only := func(param int) string {
		if !laned {
			return ""
		}
		return " AND " + l.inLane(param)
	}
	forward := func(blocked string, param int) string {
		return l.limited(l.scan(blocked, lane(param))+fmt.Sprintf(" FROM %s t WHERE %s > $1::int8 ORDER BY %s LIMIT $4::int8", l.table, id, id), "id", 2, 3)
	}
	if c, _ := l.catalog.column(l.cols.Payload); c.kind != "json" && c.kind != "jsonb" && l.claim != event.ClaimRows {
		s.plain = l.capped(l.scan("", lane(4))+fmt.Sprintf(" FROM %s t WHERE %s > $1::int8 ORDER BY %s LIMIT $3::int8", l.table, id, id), 2)
	}
	s.forward = forward("", 5)
	s.forwardBlocked = forward("$5::text[]", 6)
	open, looks := l.pending(), 3
	if laned { // rows of others have appeared, whatever they are
		open, looks = fmt.Sprintf("(%s OR NOT %s)", open, lane(5)), 6
	}
	s.lookup = l.limited(l.scan("", lane(5))+fmt.Sprintf(` FROM unnest($1::int8[], $2::int8[]) g(lo, hi) CROSS JOIN LATERAL
		(SELECT %s FROM %s t WHERE %s BETWEEN g.lo AND g.hi AND %s ORDER BY %s LIMIT $%d::int8 + 1) t ORDER BY %s LIMIT $%d::int8 + 1`,
		l.mappedColumns(), l.table, id, byID(open), id, looks, id, looks), "id", 3, 4)
	s.replay = l.replay(id)
	s.below = fmt.Sprintf(`SELECT %s::int8 FROM %s t WHERE %s AND %s <= $1::int8 AND %s AND NOT %s AND NOT %s
		AND NOT %s%s ORDER BY %s + 0 LIMIT $4::int8`,
		id, l.table, l.is.Pending, id, l.is.InLine(), l.is.Scheduled, among(id, "$2::int8[]"), among(l.key(), "$3::text[]"), only(5), id)
	s.passed = fmt.Sprintf("SELECT %s, min(%s)::int8 FROM %s t WHERE %s AND %s <= $1::int8 AND %s GROUP BY 1",
		l.key(), id, l.table, l.is.Pending, id, among(l.key(), "$2::text[]"))
	s.locks = l.lockQuery()
	l.scheduledQueries(s, id, only)
	if l.cols.Status == "" {
		return s
	}
	s.doubts = fmt.Sprintf("SELECT %s::int8, %s, %s FROM %s t WHERE %s AND %s IS NOT NULL AND NOT %s AND NOT %s%s LIMIT $3::int8",
		id, l.key(), l.is.Name, l.table, l.indexed(l.is.Blocking), l.key(), among(id, "$1::int8[]"), among(l.key(), "$2::text[]"), only(4))
	l.dueQueries(s, id, only)
	if l.claim == event.ClaimRows {
		s.claim = l.claimQuery(id)
	}
	return s
}

// tells says that reads tell of rows that block their key: with claims there is no order between relays.
func (l *layout) tells() bool { return l.cols.Status != "" && l.claim != event.ClaimRows }

// among says whether a value is in an array; NULL is in none. A cached plan compares "= ANY" of a parameter
// with one element after the other for each row, which with ten thousand closed keys takes a third of a
// second a read. A subquery is hashed in every plan, and IS TRUE keeps it from becoming a join.
func among(value, array string) string {
	return fmt.Sprintf("((%s IN (SELECT unnest(%s))) IS TRUE)", value, array)
}

// scan is the select list of a read without FROM: one row of the table, what it is and what it weighs.
// Rows of the closed keys count as rows without content; rows for
// which mine does not hold are nobody's. "" leaves a condition out.
func (l *layout) scan(blocked string, mine string) string {
	return l.scanOf(blocked, mine, l.is.Scheduled)
}

// scanOf is scan with the condition for the rows of pgscan.KindByDueTime.
func (l *layout) scanOf(blocked, mine, scheduled string) string {
	tried := "FALSE"
	if l.cols.Status != "" {
		tried = l.is.Failed
	}
	fresh := strconv.Itoa(int(pgscan.KindDue))
	if blocked != "" {
		fresh = fmt.Sprintf("CASE WHEN NOT (%s) AND %s THEN %d ELSE %d END", tried, among(l.key(), blocked), pgscan.KindOverLimit, pgscan.KindDue)
	}
	kind := "CASE "
	if mine != "" {
		kind += fmt.Sprintf("WHEN NOT %s THEN %d ", mine, pgscan.KindOther)
	}
	if scheduled != "FALSE" {
		kind += fmt.Sprintf("WHEN %s THEN %d ", scheduled, pgscan.KindByDueTime)
	}
	kind += fmt.Sprintf("WHEN %s THEN CASE WHEN %s THEN %s ELSE %d END", l.is.Pending, l.is.InLine(), fresh, pgscan.KindScheduled)
	if !l.is.FailedIsNew && l.cols.Status != "" {
		kind += fmt.Sprintf(" WHEN %s AND %s THEN %d", tried, l.itsTime(), pgscan.KindDue)
	}
	kind += fmt.Sprintf(" WHEN %s THEN %d WHEN %s THEN %d", l.is.Abandoned, pgscan.KindDue, l.unindexed(), pgscan.KindUnindexed)
	if l.tells() {
		kind += fmt.Sprintf(" WHEN %s THEN %d", l.is.Blocking, pgscan.KindBlocking)
	}
	kind += fmt.Sprintf(" ELSE %d END", pgscan.KindOther)
	state := fmt.Sprintf("CASE WHEN %s THEN 1 ELSE 0 END", tried)
	if l.is.HasClaims {
		state = fmt.Sprintf("CASE WHEN %s THEN 1 WHEN %s = %s THEN 2 ELSE 0 END", tried, l.status(), l.is.Values.Sending)
	}
	if l.is.Ahead != "FALSE" {
		state = fmt.Sprintf("CASE WHEN %s THEN %d ELSE %s END", l.is.Ahead, stateAhead, state)
	}
	return fmt.Sprintf("SELECT %s::int8 AS id, %s AS kind, %s AS st, %s AS size, %s", l.col(l.cols.ID, "int8"), kind, state, l.size(false), l.values())
}

// values are the columns that events are made of, as the table has them.
func (l *layout) values() string {
	requested := fmt.Sprintf("CASE WHEN %s THEN %s END", l.is.Requested, l.instant(l.cols.NextRetryAt))
	return strings.Join([]string{
		l.instant(l.cols.NextRetryAt) + " AS next", l.key() + " AS key", l.taggedID() + " AS event_id", l.text(l.cols.AggregateType) + " AS aggregate_type",
		l.text(l.cols.AggregateID) + " AS aggregate_id", l.text(l.cols.EventType) + " AS event_type", l.text(l.cols.Topic) + " AS topic",
		l.attempts() + "::int4 AS attempts", l.instant(l.cols.CreatedAt) + " AS created", l.col(l.cols.Headers, "text") + " AS headers",
		l.col(l.cols.Payload, "bytea") + " AS payload", requested + " AS stamp", l.is.Delayed + " AS delayed",
	}, ", ")
}

// limited wraps a scan so that content comes for the first rows that are due, within the limits that two
// parameters give. The running sum is taken in the scan's own order, so nothing is sorted, and values
// that are stored apart are read only when they are sent.
func (l *layout) limited(scan, order string, limit, bytes int) string {
	return l.limitedWith(timeToWait, scan, order, limit, bytes)
}

// timeToWait is the column wait of a record, in microseconds. For a due row that was delayed, it is the due time since 1970.
var timeToWait = fmt.Sprintf("CASE WHEN r.kind IN (%d, %d) OR r.st = %d THEN (least(extract(epoch FROM r.next - statement_timestamp()), 3e9) * 1000000)::int8 "+
	"WHEN r.delayed THEN (least(greatest(date_part('epoch', r.next), 0), 1e11) * 1000000)::int8 END",
	pgscan.KindScheduled, pgscan.KindByDueTime, stateAhead)

func (l *layout) limitedWith(wait, scan, order string, limit, bytes int) string {
	take := fmt.Sprintf("%s AND (r.nth = 1 OR r.nth <= $%d::int8 AND r.run <= $%d::int8)", isDue, limit, bytes)
	return fmt.Sprintf(`SELECT r.id, CASE WHEN %s AND (r.nth > $%d::int8 OR r.nth > 1 AND r.run > $%d::int8) THEN %d ELSE r.kind END AS kind,
		%s FROM (SELECT k.*, count(*) FILTER (WHERE %s) OVER w AS nth, sum(k.size) FILTER (WHERE %[6]s) OVER w AS run
		FROM (%s) k WINDOW w AS (ORDER BY %s ROWS UNBOUNDED PRECEDING)) r ORDER BY %s`,
		isDue, limit, bytes, pgscan.KindOverLimit, l.content(wait, take), pgscan.KindDue.Condition("k"), scan, prefixed("k.", order), prefixed("r.", order))
}

// capped wraps a scan so that content comes for all rows that are due but those that weigh more than a
// parameter says. That bounds the answer as limited does, at half the cost for the server, as long as
// rows are small.
func (l *layout) capped(scan string, most int) string {
	take := fmt.Sprintf("%s AND r.size <= $%d::int8", isDue, most)
	return fmt.Sprintf("SELECT r.id, CASE WHEN %s AND r.size > $%d::int8 THEN %d ELSE r.kind END AS kind, %s FROM (%s) r ORDER BY r.id",
		isDue, most, pgscan.KindOverLimit, l.content(timeToWait, take), scan)
}

func prefixed(alias, columns string) string {
	return alias + strings.ReplaceAll(columns, ", ", ", "+alias)
}

// content are the rest of the record's columns, with values where take holds.
func (l *layout) content(wait, take string) string {
	out := []string{
		"r.st", wait + " AS wait",
		fmt.Sprintf("CASE WHEN r.kind > %d THEN r.key END AS key", pgscan.KindOther),
	}
	if l.claim == event.ClaimRows {
		take = "FALSE" // the claim brings it
	}
	for _, name := range []string{"event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "attempts", "created"} {
		out = append(out, fmt.Sprintf("CASE WHEN %s THEN r.%s END AS %[2]s", isDue, name))
	}
	headers := "r.headers::text"
	if c, _ := l.catalog.column(l.cols.Headers); c.kind == "json" {
		headers = "r.headers" // it comes as the text that it is stored as, and the cast would cost
	}
	out = append(out, fmt.Sprintf("CASE WHEN %s THEN %s END AS headers", take, headers))
	payload := "r.payload::text"
	if c, _ := l.catalog.column(l.cols.Payload); c.kind == "bytea" {
		payload = "r.payload"
	}
	return strings.Join(append(out, fmt.Sprintf("CASE WHEN %s THEN %s END AS payload", take, payload), "r.stamp", "r.size"), ", ")
}

// replay reads the NEW rows of some keys, and what blocks them, in a window of ids. Its last row is a pgscan.KindEnd.
func (l *layout) replay(id string) string {
	open := l.pending()
	window := fmt.Sprintf(`(SELECT CASE WHEN count(*) < $5::int8 THEN $2::int8 ELSE max(x.id) END AS hi
		FROM (SELECT %s AS id FROM %s t WHERE %s BETWEEN $1::int8 AND $2::int8 ORDER BY %s LIMIT $5::int8) x)`, id, l.table, id, id)
	read := l.limited(l.scan("", "")+fmt.Sprintf(" FROM %s t WHERE %s BETWEEN $1::int8 AND (SELECT w.hi FROM w) AND %s AND %s ORDER BY %s LIMIT $3::int8 + 1",
		l.table, id, byID(open), among(l.key(), "$6::text[]"), id), "id", 3, 4)
	payload := "NULL::text"
	if c, _ := l.catalog.column(l.cols.Payload); c.kind == "bytea" {
		payload = "NULL::bytea"
	}
	return fmt.Sprintf(`WITH w AS MATERIALIZED %s SELECT * FROM (%s) q UNION ALL SELECT w.hi, %d, 0, 0, NULL, NULL, NULL, NULL, NULL, NULL, NULL,
		NULL::timestamptz, NULL, %s, NULL::timestamptz, 0 FROM w`, window, read, pgscan.KindEnd, payload)
}

// dueQueries find rows by next_retry_at. On the product's own table one partial index holds them all,
// abandoned claims included. Tables of others are asked by state.
func (l *layout) dueQueries(s *statements, id string, mine func(param int) string) {
	at := l.col(l.cols.NextRetryAt, "timestamptz")
	exactly := fmt.Sprintf(" AND (NOT %s OR %s) AND NOT %s", among(l.key(), "$4::text[]"), among(id, "$5::int8[]"), among(id, "$6::int8[]"))
	queries := func(where, order string) (all, exact string) {
		scan := strings.Replace(l.scan("", ""), "SELECT ", "SELECT "+order+" AS at, ", 1)
		query := func(where string) string {
			return l.limited(fmt.Sprintf("%s FROM %s t WHERE %s ORDER BY %s, %s LIMIT $1::int8", scan, l.table, where, order, id), "at, id", 2, 3)
		}
		return query(where + mine(4)), query(where + exactly + mine(7))
	}
	retries := func(where string) {
		if s.due, s.dueExact = queries(where, at); l.own || l.statusIndex {
			// EXISTS would drop the order, which makes the planner use the same index as for the rows.
			s.anyDue = fmt.Sprintf("(SELECT 1 FROM %s t WHERE %s ORDER BY %s LIMIT 1) IS NOT NULL", l.table, where, at)
		}
	}
	if l.own {
		retries(fmt.Sprintf("%s <= %s AND (%s OR %s)", at, l.now(l.cols.NextRetryAt), l.is.Open, l.is.Abandoned))
		return
	}
	// Failed rows without a time are asked for with the expired claims, which keeps the retries a plain index range.
	leftover := l.is.Abandoned
	if c, _ := l.catalog.column(l.cols.NextRetryAt); !c.notNull && !l.is.FailedIsNew {
		leftover = fmt.Sprintf("(%s OR %s AND %s IS NULL)", leftover, l.is.Failed, at)
		if l.is.HasClaims {
			leftover = l.inStates(leftover, event.StateSending, event.StateFailed)
		}
	}
	if leftover != "FALSE" {
		s.reclaim, s.reclaimExact = queries(leftover, id+" + 0")
	}
	if l.is.FailedIsNew {
		if c, _ := l.catalog.column(l.cols.NextRetryAt); c.notNull || c.fallback != "" {
			return // new rows have a time too: these are tracked, and swept
		}
	}
	retries(fmt.Sprintf("%s AND %s <= %s", l.is.Failed, at, l.now(l.cols.NextRetryAt)))
}

// lockQuery lists the transactions that may have drawn ids: those that hold the ROW EXCLUSIVE lock of the table or a
// partition, or of the sequence, from which some draw before they insert. The snapshot of the statement is older than
// its look at the locks.
func (l *layout) lockQuery() string {
	relation := fmt.Sprintf("relation = %d", l.catalog.oid)
	if l.catalog.kind == "p" {
		relation = fmt.Sprintf("relation IN (SELECT p.relid::oid FROM pg_partition_tree(%d::oid::regclass) p)", l.catalog.oid)
	}
	if q := l.catalog.sequence; q != nil {
		relation = fmt.Sprintf("(%s OR relation = %d)", relation, q.oid)
	}
	return fmt.Sprintf(`SELECT pg_current_snapshot()::text, ''::text, ''::text UNION ALL
		SELECT '', virtualtransaction || '/' || coalesce(pid, 0), coalesce(string_agg(transactionid::text, ',')
			FILTER (WHERE locktype = 'transactionid' AND mode = 'ExclusiveLock' AND granted), '')
		FROM pg_locks WHERE pid IS NULL OR pid <> ALL ($1::int4[])
		GROUP BY virtualtransaction, pid
		HAVING bool_or(locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted AND database = %d AND %s)`,
		l.catalog.database, relation)
}

// claimQuery takes rows that are still due and that nobody else has locked, the first of the list first.
// What it takes is bounded by what the rows really weigh.
func (l *layout) claimQuery(id string) string {
	set := []string{quote(l.cols.Status) + " = " + l.is.Values.Sending}
	if l.cols.UpdatedAt != "" {
		set = append(set, quote(l.cols.UpdatedAt)+" = "+l.clock(l.cols.UpdatedAt))
	}
	switch next := quote(l.cols.NextRetryAt); {
	case l.own: // where the index of due rows finds the claim if it is abandoned
		set = append(set, next+" = clock_timestamp() + interval '"+l.timeout+"'")
	case l.cols.UpdatedAt == "":
		set = append(set, next+" = "+l.clock(l.cols.NextRetryAt))
	}
	headers := l.text(l.cols.Headers)
	return fmt.Sprintf(`UPDATE %s t SET %s FROM (SELECT p.id, p.st FROM (SELECT c.*, count(*) OVER w AS nth, sum(c.size) OVER w AS run
		FROM (SELECT %s AS id, a.n, CASE WHEN %s = %s THEN 2 ELSE 0 END AS st, %s AS size
			FROM unnest($1::int8[]) WITH ORDINALITY a(id, n) JOIN %s t ON %s
			WHERE %s FOR UPDATE OF t SKIP LOCKED) c
		WINDOW w AS (ORDER BY c.n ROWS UNBOUNDED PRECEDING)) p WHERE p.nth <= $2::int8 AND (p.nth = 1 OR p.run <= $3::int8)) pick
		WHERE %s RETURNING %s::int8, %d, pick.st, 0::int8, %s, %s, %s, %s, %s, %s, %s::int4, %s, %s, %s, %s, 0`,
		l.table, strings.Join(set, ", "),
		id, l.status(), l.is.Values.Sending, l.size(true), l.table, l.hasID("a.id"), byID(l.is.Open+" AND "+l.itsTime()+" OR "+l.is.Abandoned),
		l.hasID("pick.id"), id, pgscan.KindDue, l.key(), l.eventID(), l.text(l.cols.AggregateType), l.text(l.cols.AggregateID), l.text(l.cols.EventType),
		l.text(l.cols.Topic), l.attempts(), l.instant(l.cols.CreatedAt), headers, l.payload(), l.col(l.ClaimColumn(), "timestamptz"))
}
