package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Unmarked is the outbox table of log-only mode. Its rows show the state that they were written with, or that a
// polling relay left. It accepts every table that the log readers accept, so it cannot be polled.
type Unmarked struct{ s *Store }

// OpenUnmarked connects and resolves the mapping. It needs only the SELECT privilege.
func OpenUnmarked(ctx context.Context, connect Connect, o event.StoreOptions) (_ *Unmarked, err error) {
	s, err := newUnmarked(ctx, connect, o)
	if err != nil {
		return nil, err
	}
	s.zeroUnsent = true // finding out would scan the table
	for _, step := range []func(context.Context) error{
		s.findCompanion, s.resolve, s.checkRead, s.learnColumns, s.ensureCompanion, s.adoptCompanion,
	} {
		if err := step(ctx); err != nil {
			_ = s.Close()
			return nil, err
		}
	}
	if index := s.uniqueIndex(s.m.ID); index != nil {
		s.idIndex = s.sql.ForceIndex(index.Name)
	}
	return &Unmarked{s}, nil
}

// newUnmarked is newStore for a table that may lack the columns which only a polling relay writes.
func newUnmarked(ctx context.Context, connect Connect, o event.StoreOptions) (*Store, error) {
	c := &o.Table.Columns
	mapping.MakeOptional(&c.RetryCount, &c.NextRetryAt, &c.LastError, &c.UpdatedAt, &c.SentAt, &c.KafkaTopic, &c.KafkaPartition, &c.KafkaOffset)
	o.ReadOnly, o.Claim = true, event.ClaimSingle
	return newStore(ctx, connect, o)
}

// learnColumns forgets the status values and columns that only a polling relay would have to refuse.
func (s *Store) learnColumns(ctx context.Context) error {
	c := &s.m.Columns
	for _, state := range []*string{&s.states.Sending, &s.states.Sent, &s.states.Failed, &s.states.Dead} {
		if c.Status == "" {
			break
		}
		if err := s.checkValue(ctx, "", c.Status, mapping.Single(*state)); diagnosis.As(err) != nil {
			*state = ""
		} else if err != nil {
			return err
		}
	}
	keep := func(column *string, kinds ...db.Kind) {
		if !slices.Contains(kinds, s.kind(*column)) {
			*column = ""
		}
	}
	keep(&c.RetryCount, db.KindInteger)
	keep(&c.LastError, db.KindText)
	for _, column := range []*string{&c.CreatedAt, &c.UpdatedAt, &c.NextRetryAt} {
		keep(column, db.KindInstant, db.KindLocalTime, db.KindInteger, db.KindText)
	}
	return s.learnFormats(ctx)
}

// Close releases the connections.
func (u *Unmarked) Close() error { return u.s.Close() }

// HasCompanion reports whether a polling relay may have left state outside the table.
func (u *Unmarked) HasCompanion() bool { return u.s.hasCompanion }

// SQL describes the table to the shared admin code.
func (u *Unmarked) SQL() *sqlstore.Admin { return u.s.SQL() }

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (u *Unmarked) LockRetention(ctx context.Context) (*db.Lock, error) {
	return u.s.LockRetention(ctx)
}

// TableBytes returns the size of the table.
func (u *Unmarked) TableBytes(ctx context.Context) (int64, error) { return u.s.TableBytes(ctx) }

// AsSent is SQL with every row taken as sent, for a caller that establishes which of them are.
func (u *Unmarked) AsSent() *sqlstore.Admin {
	a := u.s.SQL()
	a.Mapped = allSent{adminTable{u.s}}
	if c := &a.Columns; c.CreatedAt != "" { // rows expire by it, since the other times say nothing about sending
		c.SentAt, c.UpdatedAt = "", ""
	}
	return a
}

type allSent struct{ adminTable }

func (a allSent) Shape() sqlstore.Shape {
	shape := a.adminTable.Shape()
	shape.KeepsSent = true
	return shape
}

func (a allSent) State(state event.State) string {
	if state == event.StateSent {
		return a.selected()
	}
	return "FALSE"
}

func (a allSent) Read(ctx context.Context, where string, payloads bool) ([]event.EventRow, error) {
	rows, err := a.adminTable.Read(ctx, where, payloads)
	for i := range rows {
		rows[i].State = event.StateSent
	}
	return rows, err
}

// Identify returns the row id, event id, creation time and state of those rows that exist. The state may be
// StateDiscarded.
func (u *Unmarked) Identify(ctx context.Context, ids []string) (events []*event.Event, err error) {
	err = u.s.eachRow(ctx, asRowIDs(ids), []mapping.Field{mapping.EventID}, func(r *row) {
		events = append(events, &event.Event{Row: r.Row, ID: r.ID, CreatedAt: r.CreatedAt, State: r.State})
	})
	return events, err
}

// Unsent is the condition that a row is not marked as sent.
func (u *Unmarked) Unsent() string { return "(" + u.s.sent() + ") IS NOT TRUE" }

// CanMark reports whether MarkSent has a column to write.
func (u *Unmarked) CanMark() bool { return adminTable{u.s}.Shape().KeepsSent }

// MarkSent marks rows as a relay would, but without receipts, and returns their number.
func (u *Unmarked) MarkSent(ctx context.Context, ids []string) (int64, error) {
	s, c := u.s, &u.s.m.Columns
	sets := s.sentValues(nil)
	for _, receipt := range []string{c.KafkaTopic, c.KafkaPartition, c.KafkaOffset} {
		delete(sets, receipt)
	}
	return u.write(ctx, "UPDATE", ids, func(rows []event.RowID) string { return s.update(rows, sets, u.Unsent()) })
}

// Delete deletes rows and returns their number. The caller has checked for cascades.
func (u *Unmarked) Delete(ctx context.Context, ids []string) (int64, error) {
	return u.write(ctx, "DELETE", ids, func(rows []event.RowID) string { return u.s.delete(rows, u.s.selected()) })
}

func (u *Unmarked) write(ctx context.Context, privilege string, ids []string, statement func([]event.RowID) string) (total int64, err error) {
	s := u.s
	for part := range slices.Chunk(asRowIDs(ids), s.rowsPerStatement()) {
		n, err := s.db.Write(ctx, statement(part))
		if s.db.Denied(err) || err != nil && s.db.SQL().SQLState(err) == "42501" {
			return total, diagnosis.Permission.New("table "+s.Table,
				"this user lacks the "+privilege+" privilege").Wrap(err).SQL(fmt.Sprintf("GRANT %s ON %s TO %s", privilege, s.Table, s.User))
		} else if err != nil {
			return total, fmt.Errorf("%s on %s: %w", privilege, s.Table, err)
		}
		total += n
	}
	return total, nil
}

// AboutCompanion reports whether an error concerns the companion table rather than the outbox table.
func AboutCompanion(err *diagnosis.Diagnosis) bool {
	return strings.HasSuffix(strings.TrimRight(err.Thing, "\"`"), "_postrider")
}

// IndexesEventIDs reports whether an event can be looked up without scanning the table.
func (u *Unmarked) IndexesEventIDs() bool {
	column := cmp.Or(u.s.m.Columns.EventID, u.s.m.ID[0])
	return slices.ContainsFunc(u.s.Indexes, func(x db.Index) bool { return !x.Partial && slices.Index(x.Columns, column) == 0 })
}
