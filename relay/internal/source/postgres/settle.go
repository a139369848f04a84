package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// marks are outcomes as arrays of parameters.
type marks struct {
	ids               []int64
	events            []string
	from, to          []int16
	claims            any // []pgtype.Timestamptz or []pgtype.Timestamp
	tries             []int32
	topics            []string
	partitions        []int32
	offsets           []int64
	attempts          []int16
	afterMicroseconds []int64
	errors            []string
}

func (m *marks) args(sentOnly bool) []any {
	args := []any{m.ids, m.from, m.claims, m.tries, m.topics, m.partitions, m.offsets, m.events}
	if !sentOnly {
		args = append(args, m.to, m.attempts, m.afterMicroseconds, m.errors)
	}
	return args
}

type numbered struct {
	id  int64
	out *event.Outcome
}

// inLockOrder sorts outcomes by row id, so that two relays never deadlock.
func inLockOrder(outs []event.Outcome) []numbered {
	order := make([]numbered, len(outs))
	for i := range outs {
		order[i] = numbered{pgscan.ParseID(outs[i].Row), &outs[i]}
	}
	slices.SortFunc(order, func(a, b numbered) int { return cmp.Compare(a.id, b.id) })
	return order
}

// newMarks turns outcomes into arrays.
func (s *tableDriver) newMarks(outs []event.Outcome) (*marks, error) {
	order := inLockOrder(outs)
	n := len(order)
	m := &marks{
		ids: make([]int64, n), events: make([]string, n), from: make([]int16, n), to: make([]int16, n), tries: make([]int32, n),
		topics: make([]string, n), partitions: make([]int32, n), offsets: make([]int64, n),
		attempts: make([]int16, n), afterMicroseconds: make([]int64, n), errors: make([]string, n),
	}
	claims := make([]pgtype.Timestamptz, n)
	for i := range order {
		o := order[i].out
		m.ids[i], m.events[i] = order[i].id, s.layout.eventParam(o)
		m.from[i], m.to[i] = stateCode(o.From), stateCode(o.State)
		if o.Claim != "" {
			at, err := parseClaim(o.Claim)
			if err != nil {
				return nil, fmt.Errorf("read the claim of row %s: %w", o.Row, err)
			}
			claims[i] = pgtype.Timestamptz{Time: at, Valid: true}
		}
		m.tries[i] = -1
		m.topics[i], m.partitions[i], m.offsets[i] = o.Receipt.Topic, o.Receipt.Partition, o.Receipt.Offset
		if o.Attempt {
			m.attempts[i] = 1
		}
		m.afterMicroseconds[i] = o.RetryAfter.Microseconds()
		m.errors[i] = clip(o.LastError, s.layout.lastError)
	}
	m.claims = claims
	if s.layout.naive(s.layout.ClaimColumn()) {
		naive := make([]pgtype.Timestamp, n)
		for i, c := range claims {
			naive[i] = pgtype.Timestamp(c)
		}
		m.claims = naive
	}
	s.scanner.Attempts(m.ids, m.tries)
	return m, nil
}

// stateCode is a state as a number; SENDING, which only From can be, falls to the last case of asRead.
func stateCode(st event.State) int16 {
	switch st {
	case event.StateSent:
		return codeSent
	case event.StateFailed:
		return codeFailed
	case event.StateDead:
		return codeDead
	case event.StateNew:
		return codeNew
	}
	return -1
}

// clip makes text fit for a column of so many characters, in which PostgreSQL takes no NUL.
func clip(text string, most int) string {
	text = strings.ReplaceAll(strings.ToValidUTF8(text, "\uFFFD"), "\x00", "")
	if utf8.RuneCountInString(text) <= most {
		return text
	}
	return string([]rune(text)[:most])
}

// Settle implements event.Store.
func (s *tableDriver) Settle(ctx context.Context, outs []event.Outcome) (lost []event.RowID, err error) {
	if len(outs) == 0 {
		return nil, nil
	}
	outs = s.layout.hexOutcomes(outs)
	done, lost, rejected, err := s.settle(ctx, outs)
	if err != nil {
		if rejection := s.rejection(ctx, outs, err); rejection != nil {
			err = rejection
		} else {
			s.owner.Suspect()
			s.unsure.add(outs)
		}
		return nil, fmt.Errorf("settle %d events: %w", len(outs), err)
	}
	s.scanner.Settled(done, s.clock.now())
	if len(rejected) > 0 {
		return lost, &event.RejectedError{Err: event.ErrNoEffect, Rows: rowNames(rejected), RestWritten: true}
	}
	return lost, nil
}

// settle writes outcomes and tells those that the rows show from those that they do not.
func (s *tableDriver) settle(ctx context.Context, outs []event.Outcome) (done []event.Outcome, lost []event.RowID, rejected []int64, err error) {
	var applied []int64
	var h hazards
	if s.fresh(outs) {
		var all bool
		switch all, err = s.markFresh(ctx, outs, &h); {
		case err != nil, all && !h.triggers:
			return outs, nil, nil, err
		case all:
			applied = idsExcept(outs, nil)
		default:
			applied, err = s.shown(ctx, outs)
		}
	} else {
		applied, err = s.mark(ctx, outs, &h)
	}
	slices.Sort(applied)
	if err == nil && h != (hazards{}) {
		rejected, err = s.ineffective(ctx, outs, applied, h)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	done = make([]event.Outcome, 0, len(outs))
	s.unsure.remove(outs)
	for i := range outs {
		switch id := pgscan.ParseID(outs[i].Row); {
		case hasID(rejected, id):
			s.scanner.ForgetAttempts(id)
		case hasID(applied, id):
			done = append(done, outs[i])
		default:
			lost = append(lost, outs[i].Row)
			if outs[i].State == event.StateSent {
				s.scanner.ForgetAttempts(id)
			}
		}
	}
	return done, lost, rejected, nil
}

// fresh says that the cheapest statement serves: events were sent, and their rows' state says all.
func (s *tableDriver) fresh(outs []event.Outcome) bool {
	if s.marks.fresh == "" || s.unsure.any() {
		return false
	}
	whatever := s.options.Claim == event.ClaimLanes // the row was read as
	for i := range outs {
		if outs[i].State != event.StateSent || !whatever && outs[i].From != event.StateNew {
			return false
		}
	}
	return true
}

// markFresh marks events as sent, and says whether that was all of them.
func (s *tableDriver) markFresh(ctx context.Context, outs []event.Outcome, h *hazards) (all bool, err error) {
	var marked int64
	err = s.markTx(ctx, h, stmt{sql: s.marks.fresh, args: s.receipts(outs), done: func(tag pgconn.CommandTag) { marked = tag.RowsAffected() }})
	return marked == int64(len(outs)), err
}

// receipts are the parameters of marks.fresh.
func (s *tableDriver) receipts(outs []event.Outcome) []any {
	order := inLockOrder(outs)
	n := len(order)
	ids, events, topics, partitions, offsets := make([]int64, n), make([]string, n), make([]int32, n), make([]int32, n), make([]int64, n)
	var names []string
	places := map[string]int32{} // of a name among names, from 1 on
	for i, o := range order {
		at := &o.out.Receipt
		if i > 0 && at.Topic == order[i-1].out.Receipt.Topic {
			topics[i] = topics[i-1]
		} else if topics[i] = places[at.Topic]; topics[i] == 0 {
			names = append(names, at.Topic)
			topics[i] = int32(len(names))
			places[at.Topic] = topics[i]
		}
		ids[i], events[i], partitions[i], offsets[i] = o.id, s.layout.eventParam(o.out), at.Partition, at.Offset
	}
	args := []any{ids, events, topics, partitions, offsets}
	if s.layout.cols.KafkaTopic != "" {
		args = append(args, names)
	}
	return args
}

// shown returns the ids of rows that show their outcome.
func (s *tableDriver) shown(ctx context.Context, outs []event.Outcome) (ids []int64, err error) {
	m, err := s.newMarks(outs)
	if err != nil {
		return nil, err
	}
	err = s.db.tx(ctx, stmt{sql: s.marks.applied, args: m.args(false), read: readIDs(&ids)})
	return ids, err
}

// mark writes outcomes and returns the ids of rows that show them.
func (s *tableDriver) mark(ctx context.Context, outs []event.Outcome, h *hazards) (applied []int64, err error) {
	if s.reader.memory != nil {
		return s.markInMemory(ctx, outs, h)
	}
	groups := [2][]event.Outcome{nil, outs} // deleted, updated
	if s.layout.delete {
		groups[0], groups[1] = splitSent(outs)
	}
	applied = make([]int64, 0, len(outs))
	collect := func(rows pgx.Rows) error {
		format := rows.FieldDescriptions()[0].Format
		for rows.Next() {
			applied = append(applied, number(rows.RawValues()[0], format))
		}
		return rows.Err()
	}
	var stmts []stmt
	for i, group := range groups {
		if len(group) == 0 {
			continue
		}
		m, err := s.newMarks(group)
		if err != nil {
			return nil, err
		}
		text, args := s.statement(m, i == 0)
		stmts = append(stmts, stmt{sql: text, args: args, read: collect})
	}
	if again := s.unsure.among(outs); len(again) > 0 {
		m, err := s.newMarks(again)
		if err != nil {
			return nil, err
		}
		stmts = append(stmts, stmt{sql: s.marks.applied, args: m.args(false), read: collect})
	}
	first := stmts[0].read
	stmts[0].read = func(rows pgx.Rows) error { applied = applied[:0]; return first(rows) } // of the last try only
	err = s.markTx(ctx, h, stmts...)
	return applied, err
}

func splitSent(outs []event.Outcome) (sent, others []event.Outcome) {
	for _, o := range outs {
		if o.State == event.StateSent {
			sent = append(sent, o)
		} else {
			others = append(others, o)
		}
	}
	return sent, others
}

// statement picks the cheapest for the marks.
func (s *tableDriver) statement(m *marks, deleted bool) (text string, args []any) {
	only := func(codes []int16, code int16) bool {
		return !slices.ContainsFunc(codes, func(k int16) bool { return k != code })
	}
	switch {
	case deleted:
		return s.marks.delete, m.args(true)
	case !only(m.to, codeSent):
		return s.marks.mixed, m.args(false)
	}
	return s.marks.sent, m.args(true)
}

// markInMemory deletes sent rows, and finds those of the others that still hold their events.
func (s *tableDriver) markInMemory(ctx context.Context, outs []event.Outcome, h *hazards) (applied []int64, err error) {
	gone, stay := splitSent(outs)
	var deleted, there []int64
	err = s.markTx(ctx, h, stmt{sql: s.marks.delete, args: s.layout.eventsOf(gone), read: readIDs(&deleted)},
		stmt{sql: s.marks.applied, args: s.layout.eventsOf(stay), read: readIDs(&there)})
	if err != nil {
		return nil, err
	}
	return append(deleted, there...), nil
}

// eventsOf are the parameters that name rows and their events.
func (l *layout) eventsOf(outs []event.Outcome) []any {
	ids, events := make([]int64, len(outs)), make([]string, len(outs))
	for i := range outs {
		ids[i], events[i] = pgscan.ParseID(outs[i].Row), l.eventParam(&outs[i])
	}
	return []any{ids, events}
}
