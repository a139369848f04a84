package store

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/task"
)

// SourceReset is the plan or the result of ResetSource.
type SourceReset struct {
	Previous   SourceStatus  `json:"previous"`
	Position   *cdc.Position `json:"position"` // null until the reset is done
	Snapshot   bool          `json:"snapshot"`
	Missing    string        `json:"may_be_missing"`
	Duplicated string        `json:"may_be_duplicated"`
	DryRun     bool          `json:"dry_run"`
}

// ResetOptions control ResetSource.
type ResetOptions struct {
	Snapshot, DryRun bool
	Chosen           bool                    // Snapshot comes from a flag, not from relay.snapshot
	Confirm          func(SourceReset) error // optional; an error cancels the reset
	Logger           *slog.Logger
}

// ErrSnapshotChoice means that a reset needs --snapshot or --no-snapshot.
var ErrSnapshotChoice = diagnosis.Usage.New("source reset", "choose whether to take a snapshot").
	Say("add --snapshot to publish the rows in the table; published events are duplicated\nadd --no-snapshot to skip them; unpublished events will be missing")

// ResetSource moves the log position to the end of the log. Parked events are kept.
func ResetSource(ctx context.Context, cfg *Target, o ResetOptions) (SourceReset, error) {
	res := SourceReset{Snapshot: o.Snapshot, DryRun: o.DryRun}
	s, err := openSource(ctx, cfg, o.Logger)
	if err != nil {
		return res, err
	}
	defer s.Close()
	if err := onlyDropped(checkParked(ctx, cfg, s.Table)); err != nil {
		return res, err
	}
	if s.confirmed = true; !o.DryRun { // The new position stays in this database until a relay is admitted.
		if _, err := s.Create(ctx); err != nil {
			return res, err
		}
		store, err := s.excludeRelays(ctx, false)
		if err != nil {
			return res, err
		}
		defer func() { _ = store.Close() }()
	}
	if res.Previous, err = s.status(ctx); err != nil {
		return res, err
	}
	if res.Missing, res.Duplicated = res.Previous.ResetRisks(o.Snapshot); o.DryRun {
		return res, nil
	}
	// relay.snapshot: never was written for the first start, and is no consent to skip later events.
	if state := res.Previous.State; !o.Chosen && !o.Snapshot && (state == PositionLost || state == PositionOK) {
		return res, ErrSnapshotChoice
	}
	if o.Confirm != nil {
		if err := o.Confirm(res); err != nil {
			return res, err
		}
	}
	start, err := logrelay.Reset(ctx, s.Log, s, res.Previous.checkpoint, o.Snapshot)
	res.Position = &start
	return res, err
}

// ResetRisks says which events a reset from this position may leave out, and which it may publish again.
func (st SourceStatus) ResetRisks(snapshot bool) (missing, duplicated string) {
	missing = "events committed between the previous position and the reset"
	duplicated = "every published event whose row is still in the table, unless it is marked as sent"
	if st.State == PositionNone {
		missing, duplicated = "events committed before the reset", "events that another program has published without marking their rows"
	}
	if !snapshot {
		return "all " + missing, "none"
	}
	return missing + ", if their rows are no longer in the table", duplicated
}

// excludeRelays fails if a relay runs, and keeps relays on standby until the returned parked table is closed. With
// settle, it marks the parked events that Kafka already has.
func (s *logSource) excludeRelays(ctx context.Context, settle bool) (Queue, error) {
	if err := s.excludeMarking(ctx); err != nil {
		return nil, err
	}
	role := Read
	if settle {
		role = Repair
	}
	q, err := s.lock(ctx, role)
	if err != nil {
		return nil, err
	}
	if err := s.fence(ctx, q, settle); err != nil {
		_ = q.Close()
		return nil, err
	}
	return q, nil
}

// lock keeps log-only relays on standby until the returned parked table is closed.
func (s *logSource) lock(ctx context.Context, role Role) (Queue, error) {
	const attempts = 3
	for attempt := 1; ; attempt++ {
		q, err := openExclusive(ctx, s.cfg, parked.Mapping(s.cfg.Outbox.Table), role)
		if err != nil {
			return nil, err
		}
		if err = acquire(ctx, q, errRelayRunning); !errors.Is(err, errRelayRunning) || attempt == attempts {
			return q, err
		}
		// A failed outbox of a list holds the lock for a moment each time that it is restarted.
		if !task.Sleep(ctx, 700*time.Millisecond) {
			return nil, ctx.Err()
		}
	}
}

// fence waits for the group to be empty and ends its open transactions, after which the checkpoint is final.
func (s *logSource) fence(ctx context.Context, q Queue, settle bool) error {
	site, err := NewSite(ctx, s.cfg, q, nil)
	if err != nil {
		return err
	}
	seq, _, err := s.State(ctx)
	if err != nil {
		return err
	}
	state, err := surveyGroup(ctx, s.cfg, site, intentOf(s.confirmed), s.dryRun, s.logger)
	if err != nil {
		return err
	}
	s.bound = state.Decision.Bound.Table != ""
	s.moved = !s.bound || state.Decision.Relation > lineage.Successor
	if seq == 0 && state.Table != "" && state.Table != site.Name() { // a marking relay may have left published rows unmarked
		return s.conflict("is not in log-only mode; it belongs to "+state.Table,
			diagnosis.Say("if that is this outbox, run: ").Run("postrider mode apply").Say("\notherwise give this outbox a unique outbox.name"))
	}
	if settle {
		_, err = markSent(ctx, q, state.Sent)
	}
	return err
}
