package store

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/kafka"
)

// SourceResume is the plan or the result of ResumeSource.
type SourceResume struct {
	Previous SourceStatus `json:"previous"`
	DryRun   bool         `json:"dry_run"`
}

// ResumeOptions control ResumeSource.
type ResumeOptions struct {
	DryRun  bool
	Confirm func(SourceResume) error // optional; an error cancels the command
	Logger  *slog.Logger
}

// ResumeSource accepts the gap that has stopped the relays. They continue from the same position, so nothing that the
// log holds is skipped or repeated.
func ResumeSource(ctx context.Context, cfg *config.Config, o ResumeOptions) (SourceResume, error) {
	res := SourceResume{DryRun: o.DryRun}
	s, err := openSource(ctx, cfg, o.Logger)
	if err != nil {
		return res, err
	}
	defer s.Close()
	if !o.DryRun {
		store, err := s.excludeRelays(ctx, false)
		if err != nil {
			return res, err
		}
		defer func() { _ = store.Close() }()
	}
	if res.Previous, err = s.status(ctx); err != nil {
		return res, err
	}
	switch st := res.Previous; {
	case st.State != PositionLost:
		return res, s.conflict("has not stopped at a gap in its log", "start the relays: postrider run")
	case !st.Resumable:
		return res, s.conflict("cannot continue from its position: "+*st.Error, "postrider source reset --dry-run")
	}
	next := res.Previous.resumeAt
	position, err := s.Log.Accept(ctx, *next.Position, res.Previous.gap)
	if err != nil || o.DryRun {
		return res, err
	}
	if o.Confirm != nil {
		if err := o.Confirm(res); err != nil {
			return res, err
		}
	}
	next.Position, next.Gap = &position, nil
	return res, kafka.WriteCheckpoint(ctx, s.kafka, kafka.Options{Logger: s.logger}, cfg.Outbox.Name, next.Encode())
}
