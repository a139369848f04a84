package store

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// asLogOnly is for suggested commands, which get the configuration that the user is changing to.
const asLogOnly = " --set relay.source=tail --set relay.after_send=leave"

// SourceDrop is the plan or the result of DropSource.
type SourceDrop struct {
	Previous  SourceStatus `json:"previous"`
	Published string       `json:"published"` // what becomes of published rows: "mark", "delete" or "keep"
	Rows      int64        `json:"rows"`      // marked or deleted
	Moved     int          `json:"moved"`     // parked events whose state the outbox table takes over
	DryRun    bool         `json:"dry_run"`
}

// DropOptions control DropSource.
type DropOptions struct {
	Delete  bool // delete published rows instead of marking them
	Force   bool // change no rows, and accept that events may be lost or republished
	DryRun  bool
	Confirm func(SourceDrop) error // optional; an error cancels the drop
	Logger  *slog.Logger
	Find    Finder
}

// emptyCheckpoint has no position, so the next log-only start is a first start.
const emptyCheckpoint = `{"format":1,"seq":0}`

// DropSource ends log-only mode, given its configuration. It leaves the lanes to ResetLanes.
func DropSource(ctx context.Context, cfg *Target, o DropOptions) (SourceDrop, error) {
	return leaveLogOnly(ctx, cfg, nil, o)
}

// departure is one attempt to end log-only mode. Every step can be repeated, and the last one records the end.
type departure struct {
	*logSource
	DropOptions
	next    *Target // how the table will be polled; nil if it cannot be
	orForce string
	queue   Queue // the parked table, locked
	rows    *table.Unmarked
	moves   []move
	topics  map[event.RowID]string // of the sent events that were redirected
}

// leaveLogOnly gives each row the state of its event, so that a polling relay sends only the unsent ones, and then
// drops the slot and the position. With the next configuration it also binds the lanes to the outbox table.
func leaveLogOnly(ctx context.Context, cfg, next *Target, o DropOptions) (SourceDrop, error) {
	res := SourceDrop{Published: "keep", DryRun: o.DryRun}
	s, err := openSource(ctx, cfg, o.Logger)
	if err != nil {
		return res, err
	}
	defer s.Close()
	d := departure{logSource: s, DropOptions: o, next: next}
	if d.queue, err = s.excludeRelays(ctx, !o.DryRun && !o.Force); err != nil {
		return res, err
	}
	defer func() { _ = d.queue.Close() }()
	if next == nil {
		d.orForce = "\nor add --force to drop it anyway, without changing any row; events may then be lost or published again"
		if s.polled != nil {
			d.next = withMode(cfg, s.polledAs)
		}
	}
	if next != nil && s.polled == nil {
		return res, s.conflict("cannot be polled", diagnosis.Say("find the cause with: ").Run("postrider doctor"))
	}
	if res.Previous, err = s.status(ctx); err != nil {
		return res, err
	}
	if o.Delete && res.Previous.State == PositionNone && next == nil {
		return res, s.conflict("has no log position, so published rows cannot be told from the others", diagnosis.Say("omit --delete-published"))
	}
	if !o.Force {
		if d.rows, err = table.OpenUnmarked(ctx, drivers.Connect, Options(cmp.Or(next, cfg), Read)); err != nil {
			return res, err
		}
		defer func() { _ = d.rows.Close() }()
		if err := d.plan(ctx, &res, next != nil); err != nil {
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
		if res.Rows, err = d.settlePublished(ctx, res.Previous, res.Published); err != nil {
			return res, err
		}
	}
	moved, err := applyMoves(ctx, d.next, d.moves, d.topics)
	if err != nil {
		return res, err
	}
	if res.Previous.checkpoint != nil {
		if err := d.forget(ctx); err != nil {
			return res, err
		}
	}
	if err := s.Log.Drop(ctx); err != nil {
		return res, err
	}
	if !o.Force { // no retention would reach them, and they would override a later state
		if err := s.DeleteSent(ctx); err != nil {
			return res, err
		}
	}
	if next != nil {
		if _, err := bindLanes(ctx, next, s.polled, lanesOptions{logger: s.logger}); err != nil {
			return res, err
		}
	}
	return res, s.Release(ctx, moved)
}

// forget clears what Kafka has of log-only mode. The companion's record goes too, since that table was not needed meanwhile.
func (d *departure) forget(ctx context.Context) error {
	if err := d.writeCheckpoint(ctx, []byte(emptyCheckpoint)); err != nil {
		return err
	}
	return cmp.Or(parkedLedger(d.cfg).Save(ctx, nil), forgetCompanion(ctx, d.cfg, d.polled))
}

// plan refuses a change that would strand or republish events.
func (d *departure) plan(ctx context.Context, res *SourceDrop, movesUnsent bool) (err error) {
	if err := checkParked(ctx, d.cfg, d.Table); err != nil {
		return err
	}
	switch st := res.Previous; {
	case st.State == PositionLost:
		return d.conflict("the log position is lost, so published rows cannot be told from the others", st.Recovery().Say(d.orForce))
	case st.parking:
		return d.conflict("a relay was stopped while it parked events", diagnosis.Say("let it finish, with the log-only configuration: ").
			Run("postrider run --until-drained"+asLogOnly).Say(d.orForce))
	}
	var stuck []string
	if d.moves, stuck, err = planMoves(ctx, d.queue.SQL(), d.rows, d.next != nil, movesUnsent); err != nil {
		return err
	}
	if res.Moved = len(d.moves); len(stuck) > 0 {
		why := ""
		if movesUnsent {
			why = ", because they have no row in the outbox table"
		}
		return d.conflict(fmt.Sprintf("has parked events that would never be sent%s: %d, such as %q", why, len(stuck), stuck[0]),
			diagnosis.Say("with the log-only configuration, retry or discard them (").Run("postrider events list"+asLogOnly).
				Say("), then: ").Run("postrider run --until-drained"+asLogOnly).Say(d.orForce))
	}
	if d.next != nil && !d.Delete {
		if d.topics, err = sentRedirects(ctx, d.queue.SQL(), d.rows.SQL()); err != nil {
			return err
		}
	}
	if res.Previous.State == PositionNone {
		return nil
	}
	if d.Delete {
		if err := d.rows.SQL().CheckCascade(ctx); err != nil {
			return err
		}
	}
	if stranded, err := d.strandedInLog(ctx, res.Previous); err != nil {
		return err
	} else if stranded > 0 {
		return d.conflict(fmt.Sprintf("the log holds unpublished events that polling would not find: %d", stranded), hintDrain.Say(d.orForce))
	}
	var published int64
	if err := d.eachPublished(ctx, res.Previous, func(ids []string) error { published += int64(len(ids)); return nil }); err != nil {
		return err
	}
	switch {
	case d.Delete:
		res.Published, res.Rows = "delete", published
	case d.rows.CanMark():
		res.Published, res.Rows = "mark", published
	case published > 0:
		return d.conflict(fmt.Sprintf("the table has no status column, so polling would republish its published rows: %d", published),
			diagnosis.Say("to keep them, add a nullable time column and map it as outbox.columns.sent_at, then repeat the command\n"+
				"to delete them permanently, with any rows that were skipped, add --delete-published"+d.orForce))
	}
	return nil
}

// strandedInLog counts the unpublished events that have no row for a polling relay to find.
func (d *departure) strandedInLog(ctx context.Context, st SourceStatus) (int, error) {
	unpublished, err := d.unpublished(ctx, *st.Position)
	if err != nil || d.next == nil {
		return len(unpublished), err
	}
	events := make([]*event.Event, 0, len(unpublished))
	for id := range unpublished {
		events = append(events, &event.Event{ID: id})
	}
	stranded := 0
	for part := range slices.Chunk(events, lookupRows) {
		found, err := findTwins(ctx, d.rows.SQL(), part)
		if err != nil {
			return 0, err
		}
		stranded += len(part) - len(found)
	}
	return stranded, nil
}

// eachPublished reads the log again for each page, because services may still be writing.
func (d *departure) eachPublished(ctx context.Context, st SourceStatus, visit func(ids []string) error) error {
	published := d.published(d.rows, d.queue.SQL(), d.Find, func(ctx context.Context) (map[string]bool, error) { return d.unpublished(ctx, *st.Position) })
	published.withReplays = !d.Delete
	return published.each(ctx, d.rows.SQL(), d.rows.Unsent(), visit)
}

func (d *departure) settlePublished(ctx context.Context, st SourceStatus, action string) (rows int64, err error) {
	change := d.rows.MarkSent
	if action == "delete" {
		change = d.rows.Delete
	}
	err = d.eachPublished(ctx, st, func(ids []string) error {
		for batch := range slices.Chunk(ids, d.cfg.Retention.Batch) {
			n, err := change(ctx, batch)
			if rows += n; err != nil {
				return err
			}
			if n < int64(len(batch)) {
				return d.conflict("could not "+action+" some published rows", diagnosis.Say("check for a trigger, a policy or a cleanup job on the table, then repeat the command"))
			}
		}
		return nil
	})
	return rows, err
}

func (s *logSource) published(rows *table.Unmarked, parked *sqlstore.Admin, find Finder, notPassed func(context.Context) (map[string]bool, error)) *publishedRows {
	p := &publishedRows{rows: rows, parked: parked, notPassed: notPassed, unrecorded: map[string]bool{}}
	if s.cfg.Outbox.Where != nil {
		p.find = find
		if find == nil {
			p.find = func(context.Context, func(func(*event.EventRow) error) error) (map[string]bool, error) {
				return nil, nil
			}
		}
	}
	return p
}
