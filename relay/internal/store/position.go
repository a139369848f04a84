package store

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/task"
)

// The states of a log position.
const (
	PositionNone = "none"
	PositionOK   = "ok"
	PositionLost = "lost"
)

// SourceStatus describes the log position of relay.after_send: leave. Its JSON form is public.
type SourceStatus struct {
	State         string        `json:"state"`
	Position      *cdc.Position `json:"position"`
	CommittedAt   *string       `json:"committed_at"`
	Slot          *string       `json:"slot"`
	BehindBytes   int64         `json:"behind_bytes"`
	RetainedBytes int64         `json:"retained_bytes"`
	Error         *string       `json:"error"`
	Resumable     bool          `json:"resumable"` // the position is lost, but source resume can continue from it

	checkpoint *logrelay.Checkpoint
	gap        *cdc.Gap
	resumeAt   logrelay.Checkpoint // the one that holds Position, or would once it is adopted
	parking    bool                // some events after Position are published, and others are to be parked
}

// logSource is an outbox in log-only mode, seen from outside its relays.
type logSource struct {
	LogReader
	logger *slog.Logger
	// confirmed lets a command go on although this database may be a copy of the one that the outbox belongs to.
	confirmed bool
	dryRun    bool // fence only looks
	moved     bool // fence has found that relays on this database are refused
	bound     bool // fence has found that outbox.name belongs to some table
}

func openSource(ctx context.Context, cfg *Target, logger *slog.Logger) (s *logSource, err error) {
	if err := LogPosition.RuledOut(&cfg.Config); err != nil {
		return nil, err
	}
	if _, _, err := cfg.Cluster.Settings(); err != nil {
		return nil, diagnosis.Usage.New("kafka.bootstrap.servers", "is needed to read the log position").
			Say("set it, or pass --bootstrap-servers")
	}
	logger = orDiscard(logger)
	s = &logSource{LogReader: LogReader{cfg: cfg}, logger: logger}
	if s.Table, err = OpenParked(ctx, cfg); err != nil {
		return nil, err
	}
	log, err := s.openLog(ctx, logger)
	if err != nil {
		s.Close()
		return nil, err
	}
	s.Log = log
	return s, nil
}

// ShowSource reads the log position and its lag. It changes nothing.
func ShowSource(ctx context.Context, cfg *Target) (SourceStatus, error) {
	s, err := openSource(ctx, cfg, nil)
	if err != nil {
		return SourceStatus{}, err
	}
	defer s.Close()
	return s.status(ctx)
}

// status finds the position at which the next leader would resume.
func (s *logSource) status(ctx context.Context) (SourceStatus, error) {
	st, err := s.readStatus(ctx)
	if st.State == PositionLost && task.Sleep(ctx, time.Second) { // a running relay may have moved on between the reads
		return s.readStatus(ctx)
	}
	return st, err
}

func (s *logSource) checkpoint(ctx context.Context) (*logrelay.Checkpoint, error) {
	raw, err := storedCheckpoint(ctx, s.cfg, s.cfg.Outbox.Name, s.logger)
	if err != nil {
		return nil, err
	}
	return logrelay.ParseCheckpoint(raw)
}

func (s *logSource) readStatus(ctx context.Context) (SourceStatus, error) {
	seq, start, err := s.State(ctx)
	if err != nil {
		return SourceStatus{}, err
	}
	c, err := s.checkpoint(ctx)
	if err != nil {
		return SourceStatus{}, err
	}
	st := SourceStatus{State: PositionNone, checkpoint: c}
	lost := func(reason string) (SourceStatus, error) {
		st.State, st.Error = PositionLost, &reason
		return st, nil
	}
	switch {
	case start != "" && (c == nil || seq > c.Seq): // a reset that no relay has adopted yet
		if json.Unmarshal([]byte(start), &st.Position) != nil || st.Position == nil {
			return lost("the stored start position is corrupt")
		}
		st.resumeAt = logrelay.Checkpoint{Seq: seq + 1, Position: st.Position}
	case c == nil && seq > 0:
		return lost("the control topic has no checkpoint: it was deleted, or outbox.name or the Kafka cluster has changed")
	case c == nil || c.Position == nil:
		return st, nil
	case seq > c.Seq:
		return lost("the checkpoint in Kafka is older than the parked table")
	default:
		st.Position, st.CommittedAt, st.parking = c.Position, new(c.At.UTC().Format(time.RFC3339Nano)), c.Count > 0
		st.resumeAt = *c
	}
	lag, err := s.Log.Lag(ctx, *st.Position)
	if err == nil {
		err = s.checkHistory(ctx, &st.resumeAt, seq)
	}
	if st.State, st.BehindBytes, st.RetainedBytes = PositionOK, lag.BehindBytes, lag.RetainedBytes; lag.Slot != "" {
		st.Slot = &lag.Slot
	}
	if _, another := errors.AsType[*cdc.Gap](err); st.resumeAt.Gap != nil && (err == nil || another) { // the one that the relays report
		err = st.resumeAt.Gap
	}
	if st.gap, st.Resumable = errors.AsType[*cdc.Gap](err); errors.Is(err, cdc.ErrPositionLost) {
		return lost(err.Error())
	}
	return st, err
}

// checkHistory must follow the read of the checkpoint, because the leader writes the bookmark first.
func (s *logSource) checkHistory(ctx context.Context, c *logrelay.Checkpoint, seq int64) error {
	bookmark, err := logrelay.ReadBookmark(ctx, s)
	if err != nil {
		return err
	}
	return bookmark.CheckHistory(ctx, s.Log, c, seq)
}

// Recovery lists the ways on from a lost position.
func (st SourceStatus) Recovery() diagnosis.Text {
	if st.Resumable {
		return logrelay.GapFix(st.gap)
	}
	return logrelay.LostFix
}

func (s *logSource) conflict(reason string, fix diagnosis.Text) error {
	return diagnosis.Conflict.New("outbox "+s.cfg.Outbox.Name, reason).Then(fix)
}

func storedCheckpoint(ctx context.Context, cfg *Target, outbox string, log *slog.Logger) (raw []byte, err error) {
	err = cfg.Cluster.WithControlTopic(outbox, log, func(topic *control.Topic) error {
		raw, err = topic.ReadCheckpoint(ctx)
		return err
	})
	return raw, err
}

func (s *logSource) writeCheckpoint(ctx context.Context, raw []byte) error {
	return s.cfg.Cluster.WithControlTopic(s.cfg.Outbox.Name, s.logger, func(topic *control.Topic) error { return topic.WriteCheckpoint(ctx, raw) })
}
