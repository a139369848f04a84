package sqlite

import (
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// Settle writes outcomes in one transaction: one set-based UPDATE, and one DELETE where sent rows are
// deleted. A row that is no longer as it was read is left alone and returned as lost.
func (s *tableDriver) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	if len(outs) == 0 {
		return nil, nil
	}
	marks, err := s.marks(outs)
	if err != nil {
		return nil, fmt.Errorf("mark events: %w", err)
	}
	var lost []event.RowID
	err = s.markTx(ctx, func(ctx context.Context, tx *sql.Tx, triggers bool) error {
		for _, m := range marks {
			missed, err := s.mark(ctx, tx, m)
			if err == nil && triggers {
				err = s.layout().verify(ctx, tx, m.outs, missed)
			}
			if err != nil {
				return err
			}
			lost = append(lost, missed...)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return lost, nil
}

// marking is one statement and the outcomes it is for.
type marking struct {
	query string
	outs  []event.Outcome
}

// marks sorts outcomes by statement. An unclaimed row that goes back unsent needs none: it is as it was.
func (s *tableDriver) marks(outs []event.Outcome) ([]marking, error) {
	l := s.layout()
	var update, remove, check []event.Outcome
	writes := len(l.sets()) > 0
	for _, o := range outs {
		if _, err := l.scan.IDs.Number(o.Row); err != nil {
			return nil, err
		}
		switch {
		case o.State == event.StateSent && l.delete:
			remove = append(remove, o)
		case o.State == event.StateNew && o.Claim == "":
		case writes:
			update = append(update, o)
		default: // nothing can be written; is the row there?
			check = append(check, o)
		}
	}
	var marks []marking
	if len(update) > 0 {
		marks = append(marks, marking{l.updateSQL(), update})
	}
	if len(remove) > 0 {
		marks = append(marks, marking{l.deleteSQL(), remove})
	}
	if len(check) > 0 {
		marks = append(marks, marking{l.checkSQL(), check})
	}
	return marks, nil
}

// mark runs one statement and returns the rows that it did not find as they were read.
func (s *tableDriver) mark(ctx context.Context, tx *sql.Tx, m marking) ([]event.RowID, error) {
	l := s.layout()
	text, err := l.encode(m.outs)
	if err != nil {
		return nil, err
	}
	marked, err := backend.RowIDs(ctx, tx, m.query, text)
	if err != nil {
		return nil, err
	}
	done := make(map[event.RowID]bool, len(marked))
	for _, id := range marked {
		done[id] = true
	}
	if len(done) == len(m.outs) {
		return nil, nil
	}
	missed := slices.DeleteFunc(slices.Clone(m.outs), func(o event.Outcome) bool { return done[o.Row] })
	return l.Lost(&l.is, missed, func(ids []event.RowID, condition string) ([]event.RowID, error) {
		return backend.RowIDs(ctx, tx, fmt.Sprintf("SELECT rowid FROM %s WHERE rowid IN (%s) AND %s", l.table, list(ids), condition))
	})
}
