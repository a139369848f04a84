package ops

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/kafka"
)

// SourceDrop is the plan or the result of DropSource.
type SourceDrop struct {
	Previous  SourceStatus `json:"previous"`
	Published string       `json:"published"` // what becomes of published rows: "mark", "delete" or "keep"
	Rows      int64        `json:"rows"`      // marked or deleted
	DryRun    bool         `json:"dry_run"`
}

// DropOptions control DropSource.
type DropOptions struct {
	Delete  bool // delete published rows instead of marking them
	Force   bool // change no rows, and accept that events may be lost or republished
	DryRun  bool
	Confirm func(SourceDrop) error // optional; an error cancels the drop
	Logger  *slog.Logger
}

// emptyCheckpoint has no position, so the next log-only start is a first start.
const emptyCheckpoint = `{"format":1,"seq":0}`

// DropSource ends log-only mode. It settles the published rows, so that a polling relay sends only the others, and then
// drops the slot and the position.
func DropSource(ctx context.Context, cfg *config.Config, o DropOptions) (SourceDrop, error) {
	res := SourceDrop{Published: "keep", DryRun: o.DryRun}
	s, err := openSource(ctx, cfg, o.Logger)
	if err != nil {
		return res, err
	}
	defer s.close()
	store, err := s.excludeRelays(ctx)
	if err != nil {
		return res, err
	}
	defer func() { _ = store.Close() }()
	if res.Previous, err = s.status(ctx); err != nil {
		return res, err
	}
	if o.Delete && res.Previous.State == PositionNone {
		return res, s.conflict("has no log position, so published rows cannot be told from the others", "omit --delete-published")
	}
	if !o.Force && res.Previous.State != PositionNone {
		if err := s.planDrop(ctx, store, o.Delete, &res); err != nil {
			return res, err
		}
	}
	if o.DryRun {
		return res, nil
	}
	if o.Confirm != nil {
		if err := o.Confirm(res); err != nil {
			return res, err
		}
	}
	if res.Published != "keep" {
		if res.Rows, err = s.settlePublished(ctx, *res.Previous.Position, res.Published); err != nil {
			return res, err
		}
	}
	if res.Previous.checkpoint != nil {
		if err := kafka.WriteCheckpoint(ctx, s.kafka, kafka.Options{Logger: s.logger}, cfg.Outbox.Name, []byte(emptyCheckpoint)); err != nil {
			return res, err
		}
	}
	if err := s.log.Drop(ctx); err != nil {
		return res, err
	}
	return res, s.table.Release(ctx)
}

// planDrop refuses a drop that would strand or republish events.
func (s *logSource) planDrop(ctx context.Context, store parked.Store, deletes bool, res *SourceDrop) error {
	const orForce = "\nor add --force to drop it anyway, without changing any row; events may then be lost or published again"
	counts, err := store.Counts(ctx, 1)
	switch {
	case err != nil:
		return err
	case res.Previous.State == PositionLost:
		return s.conflict("the log position is lost, so published rows cannot be told from the others", res.Previous.Recovery()+orForce)
	case res.Previous.parking || counts.New.Value+counts.Sending.Value+counts.Failed.Value+counts.Dead.Value > 0:
		return s.conflict("has parked events that would never be sent", "retry or discard them (postrider events list), then: postrider run --until-drained"+orForce)
	}
	mode, err := s.table.MarkingMode(ctx)
	if err != nil {
		return err
	}
	table, err := s.table.Source(ctx)
	if err == nil && deletes {
		err = table.CheckCascade(ctx)
	}
	if err != nil {
		return err
	}
	stranded, err := s.unpublished(ctx, *res.Previous.Position)
	if err != nil {
		return err
	}
	var published int64
	err = eachPage(ctx, table, parked.Selection{}, func(ids []any) error {
		published += int64(len(without(slices.Clone(ids), stranded)))
		for i := 0; mode != "" && i < len(ids); i++ { // a polling relay will find these
			for _, row := range parked.RowIDs(ids[i]) {
				delete(stranded, row)
			}
		}
		return nil
	})
	switch {
	case err != nil:
		return err
	case len(stranded) > 0:
		return s.conflict(fmt.Sprintf("the log holds unpublished events that polling would not find: %d", len(stranded)), hintDrain+orForce)
	case deletes:
		res.Published, res.Rows = "delete", published
	case table.CanMark():
		res.Published, res.Rows = "mark", published
	case published > 0:
		return s.conflict(fmt.Sprintf("the table has no status column, so polling would republish its published rows: %d", published),
			"to keep them, add a nullable time column and map it as outbox.columns.sent_at, then repeat the command\n"+
				"to delete them permanently, with any rows that were skipped, add --delete-published"+orForce)
	}
	return nil
}

func (s *logSource) settlePublished(ctx context.Context, at cdc.Position, action string) (rows int64, err error) {
	table, err := s.table.Source(ctx)
	if err != nil {
		return 0, err
	}
	change := table.MarkSent
	if action == "delete" {
		change = table.Delete
	}
	err = eachPage(ctx, table, parked.Selection{}, func(ids []any) error {
		unpublished, err := s.unpublished(ctx, at) // again for each page, because services may still be writing
		if err != nil {
			return err
		}
		for batch := range slices.Chunk(without(ids, unpublished), s.cfg.Retention.Batch) {
			n, err := change(ctx, parked.Selection{}, batch)
			if rows += n; err != nil {
				return err
			}
			if n < int64(len(batch)) {
				return s.conflict("could not "+action+" some published rows", "check for a trigger, a policy or a cleanup job on the table, then repeat the command")
			}
		}
		return nil
	})
	return rows, err
}

// pageRows is large because each page waits for the log once.
const pageRows = 200_000

func eachPage(ctx context.Context, table *parked.Source, sel parked.Selection, f func(ids []any) error) error {
	for after := any(nil); ; {
		ids, err := table.IDs(ctx, sel, after, pageRows)
		if err != nil || len(ids) == 0 {
			return err
		}
		after = ids[len(ids)-1]
		if err := f(ids); err != nil || len(ids) < pageRows {
			return err
		}
	}
}

// without removes the given rows from ids, in place.
func without(ids []any, rows map[relay.RowID]bool) []any {
	return slices.DeleteFunc(ids, func(id any) bool {
		return slices.ContainsFunc(parked.RowIDs(id), func(row relay.RowID) bool { return rows[row] })
	})
}
