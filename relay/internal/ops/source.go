package ops

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/cdc/source"
	"github.com/postrider/postrider/relay/kafka"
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
	cfg    *config.Config
	logger *slog.Logger
	kafka  kafka.Config
	table  *parked.Table
	log    cdc.Log
}

// OpenParked connects to the parked table of the configured outbox table.
func OpenParked(ctx context.Context, cfg *config.Config) (*parked.Table, error) {
	return parked.Open(ctx, relay.StoreOptions{URL: cfg.StoreURL(), Relay: cfg.Relay.Name, Table: cfg.Table(), OnDead: cfg.Relay.Retry.OnDead})
}

func openSource(ctx context.Context, cfg *config.Config, logger *slog.Logger) (s *logSource, err error) {
	if !cfg.LogOnly() {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.after_send", Reason: "is " + cfg.Relay.AfterSend + ", which stores no log position",
			Fix: "use the configuration that has relay.source: tail and relay.after_send: leave"}
	}
	properties, problems, _ := kafka.Parse(KafkaProperties(cfg))
	if len(problems) > 0 {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "kafka.bootstrap.servers", Reason: "is needed to read the log position",
			Fix: "set it, or pass --bootstrap-servers"}
	}
	options := source.Options(cfg, logger)
	s = &logSource{cfg: cfg, logger: options.Logger, kafka: properties.WithReload(cfg.Kafka.Reload, options.Logger)}
	if s.table, err = OpenParked(ctx, cfg); err != nil {
		return nil, err
	}
	if s.log, err = source.Open(ctx, options); err != nil {
		_ = s.table.Close()
		return nil, err
	}
	return s, nil
}

func (s *logSource) close() { _, _ = s.log.Close(), s.table.Close() }

// ShowSource reads the log position and its lag. It changes nothing.
func ShowSource(ctx context.Context, cfg *config.Config) (SourceStatus, error) {
	s, err := openSource(ctx, cfg, nil)
	if err != nil {
		return SourceStatus{}, err
	}
	defer s.close()
	return s.status(ctx)
}

// status finds the position at which the next leader would resume.
func (s *logSource) status(ctx context.Context) (SourceStatus, error) {
	st, err := s.readStatus(ctx)
	if st.State == PositionLost && pause(ctx) == nil { // a running relay may have moved on between the reads
		return s.readStatus(ctx)
	}
	return st, err
}

func (s *logSource) readStatus(ctx context.Context) (SourceStatus, error) {
	seq, start, err := s.table.State(ctx)
	if err != nil {
		return SourceStatus{}, err
	}
	raw, err := kafka.ReadCheckpoint(ctx, s.kafka, kafka.Options{Logger: s.logger}, s.cfg.Outbox.Name)
	if err != nil {
		return SourceStatus{}, err
	}
	c, err := logrelay.ParseCheckpoint(raw)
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
		st.Position, st.CommittedAt, st.parking = c.Position, NullTime(c.At), c.Count > 0
		st.resumeAt = *c
	}
	lag, err := s.log.Lag(ctx, *st.Position)
	st.State, st.Slot, st.BehindBytes, st.RetainedBytes = PositionOK, NullString(lag.Slot), lag.BehindBytes, lag.RetainedBytes
	if _, another := errors.AsType[*cdc.Gap](err); st.resumeAt.Gap != nil && (err == nil || another) { // the one that the relays report
		err = st.resumeAt.Gap
	}
	if st.gap, st.Resumable = errors.AsType[*cdc.Gap](err); errors.Is(err, cdc.ErrPositionLost) {
		return lost(err.Error())
	}
	return st, err
}

// Recovery lists the ways on from a lost position.
func (st SourceStatus) Recovery() string {
	if st.Resumable {
		return logrelay.GapFix(st.gap)
	}
	return logrelay.LostFix
}

// addSource adds the log position to a status, or the reason why it is unknown.
func addSource(ctx context.Context, cfg *config.Config, s *Status) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	st, err := ShowSource(ctx, cfg)
	if err != nil {
		st = SourceStatus{State: "unknown", Error: NullString(err.Error())}
	}
	s.Log, s.Source["after_send"] = &st, cfg.Relay.AfterSend
	s.Source["state"], s.Source["error"], s.Source["slot"] = st.State, st.Error, st.Slot
	s.Source["position"], s.Source["committed_at"] = st.Position, st.CommittedAt
	s.Source["behind_bytes"], s.Source["retained_bytes"] = st.BehindBytes, st.RetainedBytes
}

// maxUnpublished bounds the memory of unpublished.
const maxUnpublished = 1_000_000

const hintDrain = "publish them first: postrider run --until-drained"

// unpublished reads the log to its current end without confirming it, and returns the rows that it inserts. Any other
// row that was visible before the call is behind the position. The caller holds the parked table's lock.
func (s *logSource) unpublished(ctx context.Context, after cdc.Position) (_ map[relay.RowID]bool, err error) {
	defer func() { err = cmp.Or(logrelay.OperatorError(err), err) }()
	stream, err := s.log.Open(ctx, after)
	if err != nil {
		return nil, err
	}
	defer func() { _ = stream.Close() }()
	rows := map[relay.RowID]bool{}
	for len(rows) <= maxUnpublished {
		batch, err := stream.Next(ctx, s.cfg.Relay.Batch, int64(s.cfg.Relay.BatchBytes))
		if err != nil {
			return nil, err
		}
		for _, c := range batch.Changes {
			rows[relay.RowID(strings.Clone(string(c.Event.Row)))] = true // the id may share memory with its row
		}
		if batch.CaughtUp {
			return rows, nil
		}
	}
	return nil, s.conflict(fmt.Sprintf("the log holds more than %d unpublished events", maxUnpublished), hintDrain)
}

func (s *logSource) conflict(reason, fix string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox " + s.cfg.Outbox.Name, Reason: reason, Fix: fix}
}

func pause(ctx context.Context) error {
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
	return ctx.Err()
}
