package infer

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Beyond these limits, rows that look pending may be history.
const (
	backlogSpan = 24 * time.Hour     // if no row is marked as sent
	outageSpan  = 7 * 24 * time.Hour // if some are
	backlogRows = 10_000             // if no row is marked as sent, and none has a time
	passedRows  = 1_000              // sent rows after a pending one, if none has a time
	maxKeys     = 10_000             // of pending rows, compared with those of dead rows
)

// backlog is the rows of a table with a marker, as conditions.
type backlog struct {
	markers
	m                   *mapping.Mapping
	states              states // of the pending rows
	pending, sent, dead string
	due                 string // pending, and not scheduled for later
	anySent             bool
	clock, order        *column   // either may be nil
	cutoff              time.Time // rows before it are old
}

// checkBacklog asks before the relay would publish what only looks pending.
func (in *inference) checkBacklog(ctx context.Context, cfg *config.Loaded, m *mapping.Mapping) {
	if m.Marker == mapping.ByExistence {
		return
	}
	b := in.backlog(ctx, m)
	in.checkOtherMarkers(ctx, cfg, b)
	if b.states == nil || in.undecided {
		return
	}
	if !cfg.Table().Own && !in.given["relay.retry.on_dead"] && !in.given[stateKeys+"dead"] {
		in.checkDead(ctx, b)
	}
	if in.confirmed || in.given["relay.snapshot"] {
		return
	}
	reasons, old := in.oldRows(ctx, b)
	failure, leaveFailed := in.givenUp(ctx, b, reasons != nil)
	if reasons = append(reasons, failure...); reasons == nil {
		return
	}
	remedies := append([]diagnosis.Text{diagnosis.Say("if they are all waiting to be published, add " + confirmFlag + "; any that were published before are published again")}, prose(leaveFailed)...)
	remedies = append(remedies, diagnosis.Say(in.skipStates(ctx, b, old)), in.markHistory(ctx, b, old))
	if !b.anySent && in.dialect != outbox.SQLite && !in.has("relay.after_send") {
		remedies = append(remedies, diagnosis.Say("to publish only rows written from now on, from the change log, add "+
			"--set outbox.columns.status=- --set outbox.columns.sent_at=- --set relay.after_send=leave --set relay.snapshot=never"))
	}
	in.ask("rows that look pending may have been published or given up: "+strings.Join(reasons, "; "), remedies...)
}

func (in *inference) backlog(ctx context.Context, m *mapping.Mapping) backlog {
	b := backlog{markers: markers{in.column(m.Columns.Status), in.column(m.Columns.SentAt)}, m: m, clock: in.clock(), dead: noRow}
	selected, all, values := in.selected(m.Where), in.census(ctx, b.markers, m.Where), m.Table.States
	among := func(lists ...string) states {
		return filter(all, func(s *state) bool {
			return slices.ContainsFunc(lists, func(list string) bool { return slices.Contains(in.stored(b.status, mapping.Values(list)), s.value) })
		})
	}
	if b.status != nil {
		b.states, b.anySent = among(values.New, values.Failed, values.Sending), among(values.Sent) != nil
		b.pending, b.sent = in.oneOf(b.status, b.states.values()...), in.oneOf(b.status, among(values.Sent).values()...)
		b.dead = in.oneOf(b.status, among(values.Dead).values()...)
	} else {
		b.states, b.anySent = filter(all, func(s *state) bool { return s.timed < s.rows }), len(all) > 0 && all[0].timed > 0
		b.pending, b.sent = in.ident(b.sentAt)+" IS NULL", in.isSet(b.sentAt)+" = 1"
		if !b.sentAt.nullable || slices.ContainsFunc(b.sentAt.values, zeroTime.MatchString) {
			b.pending = in.isSet(b.sentAt) + " = 0"
		}
	}
	b.pending, b.sent, b.dead = and(selected, b.pending), and(selected, b.sent), and(selected, b.dead)
	if first := in.column(cmp.Or(slices.Concat(m.OrderBy, m.ID)...)); !m.Unordered && (len(m.OrderBy) > 0 || isInteger(first)) {
		b.order = first
	}
	b.due = b.pending
	if c := in.column(m.Columns.NextRetryAt); c != nil && len(c.values) > 0 {
		b.due = and(b.due, "("+in.ident(c)+" IS NULL OR "+in.operand(c)+" < "+in.timeLiteral(c, in.future(c))+")")
	}
	if b.clock != nil && b.states != nil {
		newest := in.period(ctx, b.clock, selected).last
		if b.cutoff = slices.MinFunc([]time.Time{newest, in.now}, time.Time.Compare).Add(-backlogSpan); b.anySent {
			b.cutoff = b.cutoff.Add(backlogSpan - outageSpan)
		}
		if newest.IsZero() {
			b.clock = nil
		}
	}
	return b
}

// clock returns the column that best tells when a row was written, or nil.
func (in *inference) clock() *column {
	candidates := []*column{in.mapped("created_at")}
	for _, r := range []role{createdRole, updatedRole} {
		candidates = append(candidates, filter(in.columns, r.fits)...)
	}
	return cmp.Or(filter(candidates, func(c *column) bool { return c != nil && isTime(c) && len(c.values) > 0 && !in.ignored[c] })...)
}

// oldRows returns the reasons to take pending rows for history, and the condition for the rows that gave rise to them.
func (in *inference) oldRows(ctx context.Context, b backlog) (reasons []string, old string) {
	old = b.pending
	order, ordered := b.order, b.order != nil
	switch {
	case b.clock != nil:
		older := and(b.due, in.operand(b.clock)+" < "+in.timeLiteral(b.clock, b.cutoff))
		if p := in.period(ctx, b.clock, older); p.rows > 0 {
			old, reasons = older, []string{fmt.Sprintf("%s %s, far older than the newest row", rowCount(p.rows), p)}
		} else if p := in.period(ctx, b.clock, b.due); p.rows > 0 && in.now.Sub(p.first) > outageSpan {
			in.warn("the pending rows date %s, and will be published", p)
		}
		// A creation time that was added later is missing in the history.
		if n := in.countRows(ctx, and(b.pending, in.isSet(b.clock)+" = 0")); n > 1 {
			old, reasons = b.pending, append(reasons, rowCount(n)+" without "+b.clock.name)
		}
	case !b.anySent:
		if n := in.countRows(ctx, b.pending); n >= backlogRows {
			reasons = append(reasons, "none of "+rowCount(n)+" is marked as sent")
		}
	case !ordered:
	case in.countRows(ctx, and(b.sent, in.ident(order)+" > "+in.end(order, b.due, "ASC"))) >= passedRows:
		reasons = append(reasons, "many later rows were sent")
	case in.overtaken(ctx, order, b.due, b.sent, "ASC") > 1:
		reasons = append(reasons, "several come before the first sent row")
	}
	if c := b.status; c != nil && slices.Contains(b.states.values(), mapping.Null) && !in.given[stateKeys+"new"] {
		null := and(b.pending, in.ident(c)+" IS NULL")
		if len(b.states) > 1 || ordered && in.overtaken(ctx, order, null, b.sent, "ASC") > 0 {
			old, reasons = null, append(reasons, fmt.Sprintf("%s is NULL in %s, as if it was added later", c.name, rowCount(in.countRows(ctx, null))))
		}
	}
	if !b.anySent {
		if reader := in.reader(ctx); reader != "" {
			old, reasons = b.pending, append(reasons, "no row is marked as sent, and "+reader)
		}
	}
	return reasons, old
}

// end is a subquery for the first (ASC) or last (DESC) value of order among the rows that meet a condition.
func (t *table) end(order *column, condition, direction string) string {
	return fmt.Sprintf("(SELECT %s FROM %s WHERE %s ORDER BY %[1]s %[4]s LIMIT 1)", t.ident(order), t.quoted(), and(condition, t.ident(order)+" IS NOT NULL"), direction)
}

// overtaken counts the pending rows that come before the first (ASC) or last (DESC) sent row.
func (t *table) overtaken(ctx context.Context, order *column, pending, sent, direction string) int64 {
	return t.countRows(ctx, and(pending, t.ident(order)+" < "+t.end(order, sent, direction)))
}

// givenUp looks for pending rows with a column such as failed_at. Where failures are retried, only old rows count.
func (in *inference) givenUp(ctx context.Context, b backlog, old bool) (reasons, remedies []string) {
	retries := b.m.Columns.NextRetryAt != "" || b.m.Table.States.Failed+b.m.Table.States.Dead != ""
	for _, c := range in.free(func(c *column) bool { return failedRole.fits(c) && in.unset(c) != nil }) {
		if retries && !old && (!isTime(c) || in.now.Sub(in.period(ctx, c, b.due).first) < outageSpan) {
			continue
		}
		if n := in.countRows(ctx, and(b.pending, in.raised(c))); n > 0 {
			reasons = append(reasons, c.name+" is set in "+rowCount(n))
			remedies = append(remedies, "to never publish rows that have "+c.name+" set, add "+in.whereFlag(c, in.unset(c)))
		}
	}
	return reasons, remedies
}

// skipStates returns the remedy for old rows that have status values of their own, or "".
func (in *inference) skipStates(ctx context.Context, b backlog, old string) string {
	if b.status == nil {
		return ""
	}
	stale := in.list(ctx, "SELECT DISTINCT "+in.statusText(b.status)+" FROM "+in.quoted()+" WHERE "+old+" ORDER BY 1")
	var flags []string
	for _, state := range [][2]string{{"new", b.m.Table.States.New}, {"failed", b.m.Table.States.Failed}, {"sending", b.m.Table.States.Sending}} {
		values := in.stored(b.status, mapping.Values(state[1]))
		rest := filter(values, func(v string) bool { return !slices.Contains(stale, v) })
		if state[0] == "new" && (len(rest) == 0 || rest[0] != values[0]) { // the value of new rows
			return ""
		}
		if len(rest) < len(values) {
			flags = append(flags, setFlag(stateKeys+state[0], cmp.Or(strings.Join(rest, ","), "-")))
		}
	}
	skipped := states(filter(b.states, func(s *state) bool { return slices.Contains(stale, s.value) }))
	return fmt.Sprintf("to never publish rows with these values of %s (%s), add %s", b.status.name, skipped, strings.Join(flags, " "))
}

// mark returns the assignment that marks a row as sent, or "" if no value means sent.
func (in *inference) mark(b backlog) string {
	if b.status == nil {
		return in.ident(b.sentAt) + " = " + in.timeLiteral(b.sentAt, in.now)
	}
	if values := mapping.Values(b.m.Table.States.Sent); values != nil {
		return in.ident(b.status) + " = " + in.literal(b.status, in.stored(b.status, values)[0])
	}
	return ""
}

// markHistory returns the remedy that marks old rows as sent. It names the last of them only if a gap follows it.
// The placeholder is a syntax error, so the statement cannot run as it stands.
func (in *inference) markHistory(ctx context.Context, b backlog, old string) diagnosis.Text {
	mark := in.mark(b)
	if mark == "" || cmp.Or(b.clock, b.order) == nil {
		return nil
	}
	bound := in.operand(cmp.Or(b.order, b.clock)) + " <= <its value in the last row to skip>"
	if b.clock != nil && old != b.pending {
		if last := in.period(ctx, b.clock, old).last; !last.IsZero() && b.cutoff.Sub(last) > outageSpan {
			bound = in.operand(b.clock) + " < " + in.timeLiteral(b.clock, last.Add(time.Second))
		}
	}
	return diagnosis.Say("to never publish the old rows, mark them as sent and repeat this command: ").SQL(fmt.Sprintf("UPDATE %s SET %s WHERE %s", in.quoted(), mark, and(b.due, bound)))
}

// checkDead asks if rows that were given up long ago would block events that are pending now.
func (in *inference) checkDead(ctx context.Context, b backlog) {
	if strings.HasSuffix(b.dead, noRow) {
		return
	}
	dead := b.dead
	if b.clock != nil {
		dead = and(dead, in.operand(b.clock)+" < "+in.timeLiteral(b.clock, b.cutoff))
	}
	waiting, blocked := map[string]bool{}, map[string]bool{}
	in.eachKey(ctx, b.m, fmt.Sprint(b.pending, " LIMIT ", maxKeys), func(key string) { waiting[key] = true })
	in.eachKey(ctx, b.m, dead, func(key string) {
		if waiting[key] {
			blocked[key] = true
		}
	})
	if len(blocked) == 0 {
		return
	}
	value := b.m.Table.States.Dead
	in.ask(fmt.Sprintf("old rows with %s = %s would block the pending events of %d of the keys", b.status.name, value, len(blocked)),
		diagnosis.Say("to publish the pending events and leave all "+value+" rows alone, add "+setFlag(stateKeys+"dead", "-")),
		diagnosis.Say("to hold those keys until you retry or discard their "+value+" rows, add "+setFlag(stateKeys+"dead", value)))
}

// eachKey visits the record keys of the rows that a WHERE clause selects.
func (in *inference) eachKey(ctx context.Context, m *mapping.Mapping, clause string, visit func(string)) {
	inputs := m.InputsOf(mapping.MessageKey, mapping.AggregateID)
	if inputs == nil {
		return
	}
	cells := mapEach(inputs, func(i int) string { return in.cut(in.column(m.Inputs[i])) })
	in.each(ctx, "SELECT "+strings.Join(cells, ", ")+" FROM "+in.quoted()+" WHERE "+clause, nil, func(row []sql.NullString) {
		values := make([][]byte, len(m.Inputs))
		for i, cell := range row {
			if cell.Valid {
				values[inputs[i]] = []byte(cell.String)
			}
		}
		if key := m.Key(values); key != nil {
			visit(*key)
		}
	})
}
