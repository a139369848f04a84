package store

import (
	"context"
	"errors"
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
)

// SourceResume is the plan or the result of ResumeSource.
type SourceResume struct {
	Previous   SourceStatus `json:"previous"`
	Missing    string       `json:"may_be_missing"`
	Duplicated string       `json:"may_be_duplicated"`
	Parked     int          `json:"parked"`            // unpublished events that were found in the log or the table
	Assumed    int          `json:"assumed_published"` // old rows that were left out although they have no record
	DryRun     bool         `json:"dry_run"`
}

// ResumeOptions control ResumeSource.
type ResumeOptions struct {
	DryRun  bool
	Confirm func(SourceResume) error // optional; an error cancels the command
	Locate  Locator
	Logger  *slog.Logger
}

// ResumeSource lets the relays go on after a gap, a lost position or a move, and skips or repeats as little as the log
// and the table allow. It can be interrupted and repeated.
func ResumeSource(ctx context.Context, cfg *Target, o ResumeOptions) (SourceResume, error) {
	cfg = WithLanes(ctx, cfg)
	s, err := openSource(ctx, cfg, o.Logger)
	if err != nil {
		return SourceResume{}, err
	}
	if err := onlyDropped(checkParked(ctx, cfg, s.Table)); err != nil {
		s.Close()
		return SourceResume{}, err
	}
	s.confirmed, s.dryRun = true, o.DryRun
	res, bind, err := s.resume(ctx, o)
	s.Close() // ResetLanes may need its lock on the outbox table.
	if err != nil || !bind || o.DryRun {
		return res, err
	}
	_, err = ResetLanes(ctx, cfg, s.logger, o.Locate, false)
	return res, err
}

// resume reports whether the lanes are still to be bound to this database.
func (s *logSource) resume(ctx context.Context, o ResumeOptions) (res SourceResume, bind bool, err error) {
	res = SourceResume{Missing: "none", Duplicated: "none", DryRun: o.DryRun}
	var queue Queue
	if !o.DryRun {
		if queue, err = s.excludeRelays(ctx, false); err != nil {
			return res, false, err
		}
		defer func() { _ = queue.Close() }()
	}
	if res.Previous, err = s.status(ctx); err != nil {
		return res, false, err
	}
	if o.DryRun && res.Previous.State != PositionLost {
		if err := s.previewMove(ctx); err != nil {
			return res, false, err
		}
	}
	bind = s.moved
	act := func() error { return nil }
	switch st := res.Previous; {
	case st.State == PositionNone && (!s.moved || !s.bound):
		return res, false, s.conflict("has no log position to resume, because no relay has read its log yet", diagnosis.Say("start the relays: ").Run("postrider run"))
	case st.Resumable:
		res.Missing = "the events of that gap, unless their rows are inserted again"
		next := st.resumeAt
		position, err := s.Log.Accept(ctx, *next.Position, st.gap)
		if err != nil {
			return res, false, err
		}
		next.Position, next.Gap = &position, nil
		act = func() error {
			return s.writeCheckpoint(ctx, next.Encode())
		}
	case st.State == PositionLost || st.Position != nil:
		r, err := s.prepareRecovery(ctx, queue, st, o.Locate)
		if st.State != PositionLost && (errors.Is(err, cdc.ErrPositionLost) || err == nil && !r.needed()) {
			break // Relays can read on, and stop by themselves at a gap ahead.
		}
		if err != nil {
			return res, false, err
		}
		bind = true
		r.warnOfUnrestored()
		r.report.log(s.logger)
		res.Missing, res.Duplicated = r.risks()
		res.Parked, res.Assumed = len(r.unpublished), r.assumed
		act = func() (err error) {
			// This comes first, because relays may start as soon as there is a position.
			if err := r.markParked(ctx); err != nil {
				return err
			}
			res.Parked, err = r.run(ctx, st.checkpoint)
			return err
		}
	}
	if res.Previous.State != PositionLost && !bind {
		return res, false, s.conflict("has not lost its log position", diagnosis.Say("start the relays: ").Run("postrider run"))
	}
	if o.DryRun {
		return res, bind, nil
	}
	if o.Confirm != nil {
		if err := o.Confirm(res); err != nil {
			return res, false, err
		}
	}
	if err := act(); err != nil || !bind {
		return res, false, err
	}
	if seq, _, err := s.State(ctx); err != nil || seq == 0 { // ResetLanes also settles what a polling relay has left.
		return res, true, err
	}
	return res, false, s.bind(ctx, o.Locate)
}

// bind is ResetLanes under the caller's lock, which a relay on standby would take if it were released in between.
func (s *logSource) bind(ctx context.Context, locate Locator) error {
	q, err := openExclusive(ctx, s.cfg, parked.Mapping(s.cfg.Outbox.Table), Repair)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	_, err = bindLanes(ctx, s.cfg, q, lanesOptions{logger: s.logger, keepTopic: true, confirmed: true, locate: locate})
	return err
}

// previewMove sets s.moved without taking the relays' lock.
func (s *logSource) previewMove(ctx context.Context) error {
	q, err := openExclusive(ctx, s.cfg, parked.Mapping(s.cfg.Outbox.Table), Read)
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	return s.fence(ctx, q, false)
}

// prepareRecovery surveys the events. If the table had another outbox.name before, it first ends that name's transactions,
// so that its checkpoint is final. If relays still run under that name, this table is a copy and owes it nothing. queue is
// nil in a dry run.
func (s *logSource) prepareRecovery(ctx context.Context, queue Queue, st SourceStatus, locate Locator) (*recovery, error) {
	r, err := s.planRecovery(ctx, st, locate)
	if err == nil && queue != nil && r.formerName() != "" && st.checkpoint == nil {
		if err := r.takeFormerProgress(ctx, st.State == PositionLost); err != nil {
			return nil, err
		}
		r, err = s.planRecovery(ctx, st, locate)
	}
	if err != nil {
		return nil, err
	}
	return r, r.survey(ctx)
}
