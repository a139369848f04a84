package store

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// The modes that differ in where they keep the state of events.
const (
	ModeMarked  = "marked"
	ModeLogOnly = "log-only"
)

// ModeChange is the plan or the result of ApplyMode. Its JSON form is public.
type ModeChange struct {
	From    string   `json:"from"`
	To      string   `json:"to"`
	Changed bool     `json:"changed"` // false if there is nothing to do
	Steps   []string `json:"steps"`
	Marked  int64    `json:"marked"`  // rows of published events
	Deleted int64    `json:"deleted"` // likewise
	DryRun  bool     `json:"dry_run"`
}

// ModeOptions control ApplyMode.
type ModeOptions struct {
	Delete  bool // when leaving log-only mode, delete published rows instead of marking them
	DryRun  bool
	Confirm func(ModeChange) error // optional; an error cancels the change
	Logger  *slog.Logger
	Find    Finder
}

// ApplyMode moves an outbox to the configured mode. It can be interrupted and repeated.
func ApplyMode(ctx context.Context, cfg *Target, o ModeOptions) (ModeChange, error) {
	c := &modeChange{cfg: cfg, ModeOptions: o, result: ModeChange{From: ModeMarked, To: ModeMarked, Steps: []string{}, DryRun: o.DryRun}}
	if cfg.LogOnly() {
		c.result.To = ModeLogOnly
	}
	if o.Delete && cfg.LogOnly() {
		return c.result, diagnosis.Usage.New("--delete-published", "applies only when leaving log-only mode").Say("omit it")
	}
	err := c.run(ctx)
	return c.result, err
}

type modeChange struct {
	ModeOptions
	cfg    *Target
	result ModeChange
}

func (c *modeChange) run(ctx context.Context) error {
	if Tail.RuledOut(&c.cfg.Config) != nil {
		return c.check(ctx)
	}
	table, err := OpenParked(ctx, c.cfg)
	if err != nil {
		return err
	}
	defer func() { _ = table.Close() }()
	if c.cfg.LogOnly() {
		if err := onlyDropped(checkParked(ctx, c.cfg, table)); err != nil {
			return err
		}
	}
	started, err := table.Started(ctx)
	switch {
	case err != nil:
		return err
	case started && c.cfg.LogOnly():
		c.result.From = ModeLogOnly
		if st, err := ShowSource(ctx, c.cfg); err != nil || st.State != PositionNone {
			return err
		}
		return c.enter(ctx, table) // a first start or a departure was interrupted
	case started:
		c.result.From = ModeLogOnly
		return c.leave(ctx)
	case c.cfg.LogOnly():
		return c.enter(ctx, table)
	}
	return c.stay(ctx, table)
}

func (c *modeChange) step(format string, args ...any) {
	c.result.Changed, c.result.Steps = true, append(c.result.Steps, fmt.Sprintf(format, args...))
}

// proceed reports whether the planned steps are to be taken.
func (c *modeChange) proceed() (bool, error) {
	if c.DryRun || c.Confirm == nil {
		return !c.DryRun, nil
	}
	err := c.Confirm(c.result)
	return err == nil, err
}

// check fails if the configured mode does not fit the table.
func (c *modeChange) check(ctx context.Context) error {
	q, err := OpenQueue(ctx, c.cfg, Read)
	if err != nil {
		return err
	}
	return q.Close()
}

// stay takes the lanes back if a change to log-only mode was interrupted before it stored a position.
func (c *modeChange) stay(ctx context.Context, table *parked.Table) error {
	if err := c.check(ctx); err != nil {
		return err
	}
	parkedTable, err := c.parkedIdentity(ctx, table)
	if err != nil || parkedTable == "" {
		return err
	}
	lanes, err := resetLanes(ctx, c.cfg, lanesOptions{logger: c.Logger, dryRun: true})
	if errors.Is(err, errRelayRunning) || err == nil && !position.SameTable(lanes.PreviousTable, parkedTable) {
		return nil
	} else if err != nil {
		return err
	}
	c.step("bind the lanes to the outbox table")
	if ok, err := c.proceed(); !ok {
		return err
	}
	_, err = resetLanes(ctx, c.cfg, lanesOptions{logger: c.Logger})
	return err
}

// parkedIdentity is "" if the parked table does not exist.
func (c *modeChange) parkedIdentity(ctx context.Context, table *parked.Table) (string, error) {
	if missing, err := table.Missing(ctx); err != nil || len(missing) > 0 {
		return "", err
	}
	q, err := openExclusive(ctx, c.cfg, parked.Mapping(c.cfg.Outbox.Table), Read)
	if err != nil {
		return "", err
	}
	defer func() { _ = q.Close() }()
	return q.Identity(ctx)
}

func (c *modeChange) leave(ctx context.Context) error {
	if err := c.check(ctx); err != nil {
		return err
	}
	describe := func(drop SourceDrop) {
		c.result.Steps = nil
		switch drop.Published {
		case "mark":
			c.result.Marked = drop.Rows
			c.step("mark published rows as sent: %d", drop.Rows)
		case "delete":
			c.result.Deleted = drop.Rows
			c.step("delete published rows: %d", drop.Rows)
		}
		c.step("move the state of parked events to the outbox table: %d", drop.Moved)
		c.step("drop the log position")
		c.step("bind the lanes to the outbox table")
	}
	drop, err := leaveLogOnly(ctx, withMode(c.cfg, config.AfterSendLeave), c.cfg, DropOptions{Delete: c.Delete, DryRun: c.DryRun, Logger: c.Logger, Find: c.Find,
		Confirm: func(plan SourceDrop) error {
			describe(plan)
			_, err := c.proceed()
			return err
		}})
	describe(drop)
	return err
}

func (c *modeChange) enter(ctx context.Context, table *parked.Table) error {
	snapshot, err := c.planEntry(ctx, table)
	if err != nil {
		return err
	}
	if ok, err := c.proceed(); !ok {
		return err
	}
	if _, err := table.Create(ctx); err != nil {
		return err
	}
	lanes, err := resetAnyLanes(ctx, c.cfg, lanesOptions{logger: c.Logger})
	if c.result.Marked = int64(lanes.Unmarked); err != nil {
		return err
	}
	s, err := openSource(ctx, c.cfg, c.Logger)
	if err != nil {
		return err
	}
	defer s.Close()
	lock, err := s.excludeRelays(ctx, false)
	if err != nil {
		return err
	}
	defer func() { _ = lock.Close() }()
	st, err := s.status(ctx)
	if err != nil || st.State != PositionNone { // a relay has started in between
		return err
	}
	_, err = logrelay.Reset(ctx, s.Log, s, st.checkpoint, snapshot)
	return err
}

// planEntry checks everything that can be checked without a change, and decides on the snapshot.
func (c *modeChange) planEntry(ctx context.Context, table *parked.Table) (snapshot bool, err error) {
	s, err := openSource(ctx, c.cfg, c.Logger)
	if err != nil {
		return false, err
	}
	defer s.Close()
	if err := s.Log.Check(ctx, true); err != nil {
		return false, preflight.Join(err, checkSnapshotAccess(ctx, c.cfg, table))
	}
	parkedTable, err := c.parkedIdentity(ctx, table)
	if err != nil {
		return false, err
	}
	if err := s.excludeMarking(ctx); err != nil {
		return false, err
	}
	var lanes LanesReset
	if s.polled != nil {
		if lanes, err = bindLanes(ctx, withMode(c.cfg, "mark"), s.polled, lanesOptions{logger: c.Logger, dryRun: true}); err != nil {
			return false, err
		}
		if p := lanes.PreviousTable; p != "" && p != lanes.Table && !position.SameTable(p, parkedTable) {
			return false, s.conflict("belongs to "+p, diagnosis.Say("if that is this outbox, first run: ").Run("postrider lanes reset").Say("\notherwise give this outbox a unique outbox.name"))
		}
		if err := checkCompanion(ctx, c.cfg, s.polled); err != nil { // The snapshot would park discarded events as new.
			return false, err
		}
	}
	if snapshot, err = c.wantsSnapshot(ctx, s, lanes); err == nil {
		err = s.checkEntry(ctx, !snapshot)
	}
	if parkedTable == "" {
		c.step("create the parked tables")
	}
	c.result.Marked = int64(lanes.Unmarked)
	c.step("mark the events that Kafka already has: %d", lanes.Unmarked)
	c.step("bind the lanes to the parked table")
	if snapshot {
		c.step("start at the end of the log, and park every unsent row in the state that it has")
	} else {
		c.step("start at the end of the log, and skip the rows in the table")
	}
	return snapshot, err
}

// wantsSnapshot needs no setting where the table shows which rows are unsent.
func (c *modeChange) wantsSnapshot(ctx context.Context, s *logSource, lanes LanesReset) (bool, error) {
	if choice := c.cfg.Relay.Snapshot; choice != "" {
		return choice == config.SnapshotInitial, nil
	}
	if lanes.PreviousTable != "" { // a relay has polled the table, unless it was a log-only relay that asked for the setting
		st, err := s.status(ctx)
		if err != nil || lanes.PreviousTable == lanes.Table || st.checkpoint == nil || st.checkpoint.At.IsZero() {
			return true, err
		}
	}
	if marks, err := s.hasMarks(ctx); marks || err != nil {
		return marks, err
	}
	errRows := errors.New("the table has rows")
	err := s.Log.PreviewSnapshot(ctx, func(*event.Event) error { return errRows })
	if errors.Is(err, errRows) {
		return false, logrelay.ErrSnapshotUnset
	}
	return true, err
}

// withMode returns the configuration of the same outbox with another relay.after_send.
func withMode(cfg *Target, afterSend string) *Target {
	other := *cfg
	other.Relay.AfterSend, other.Relay.Claim = afterSend, event.ClaimLanes
	return &other
}
