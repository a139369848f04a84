package store

import (
	"context"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// markedTable implements lineage.Table for a table whose rows show their state.
type markedTable struct {
	position.Server
	q           Queue
	outboxTable string // as configured
}

func (t markedTable) Identity(ctx context.Context) (string, error) { return t.q.Identity(ctx) }

func (t markedTable) Find(ctx context.Context, w position.Witness) (lineage.Finding, error) {
	switch {
	case w == position.Witness{}:
		return lineage.Sent, nil
	case !t.isRowID(w.Row):
		return lineage.Absent, nil
	}
	switch rows, err := t.q.SQL().Rows(ctx, []string{w.Row}); {
	case err != nil:
		return lineage.Absent, err
	case len(rows) == 0 && t.wasErased(ctx, w.Row):
		return lineage.Sent, nil
	case len(rows) == 0:
		return lineage.Absent, nil
	case position.WitnessOf(w.Row, rows[0].ID, rows[0].AggregateID) != w:
		return lineage.Reused, nil
	case rows[0].State != event.StateSent:
		return lineage.Unmarked, nil
	}
	return lineage.Sent, nil
}

// wasErased tells a sent row that an operator has erased from one that this database never had. A relay need not be able to read
// the audit table.
func (t markedTable) wasErased(ctx context.Context, row string) bool {
	a := t.q.SQL()
	if t.outboxTable == "" || !a.KeepsSent() {
		return false
	}
	erased, _ := a.AuditLog(t.outboxTable).ErasedRows(ctx, t.outboxTable)
	return slices.Contains(erased, row)
}

func (t markedTable) Continues(ctx context.Context, last position.Witness) (bool, error) {
	found, err := t.Find(ctx, last)
	return found == lineage.Sent || found == lineage.Unmarked, err
}

func (t markedTable) Row(ctx context.Context, id string) (row *event.EventRow, err error) {
	if t.isRowID(id) {
		err = t.q.SQL().ReadRows(ctx, []string{id}, func(r *event.EventRow) error {
			row = new(*r)
			return nil
		})
	}
	return row, err
}

func (t markedTable) Waiting(ctx context.Context) ([]event.EventRow, error) {
	return t.q.List(ctx, event.Filter{States: WaitingStates, Limit: 100})
}

// isRowID checks an id that comes from Kafka, because a plain table puts it into SQL as it is.
func (t markedTable) isRowID(row string) bool {
	return row != "" && (t.q.SQL().Mapped != nil || db.IsInteger(row))
}

// logOnlyTable implements lineage.Table for a parked table.
type logOnlyTable struct {
	markedTable
	cfg *Target
}

func (t logOnlyTable) Find(ctx context.Context, w position.Witness) (lineage.Finding, error) {
	// An operator's snapshot repeats events on purpose, and source resume has searched the topics already.
	if state, err := readParkedState(ctx, t.cfg); state.restarted || err != nil {
		return lineage.Sent, err
	}
	return t.markedTable.Find(ctx, w)
}

func (t logOnlyTable) Continues(ctx context.Context, _ position.Witness) (bool, error) {
	st, err := ShowSource(ctx, t.cfg)
	return st.State != PositionLost, err
}

// Continues reports whether q is the table in which a relay saw the witness.
func Continues(ctx context.Context, q Queue, w position.Witness) (bool, error) {
	return markedTable{q: q}.Continues(ctx, w)
}
