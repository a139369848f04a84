package store

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// LanesReset is the result of ResetLanes.
type LanesReset struct {
	Outbox        string `json:"outbox"`
	Table         string `json:"table"`
	PreviousTable string `json:"previous_table"` // empty if the name was not bound
	Lanes         int32  `json:"lanes"`
	PreviousLanes int32  `json:"previous_lanes"` // 0 if there was no control topic
	Unmarked      int    `json:"unmarked"`       // events in Kafka that the table did not show as sent
	Unreadable    int    `json:"unreadable"`     // damaged progress entries
	DryRun        bool   `json:"dry_run"`
}

// ResetLanes binds outbox.name to the configured table and lane count. It first marks the events that Kafka has
// committed, so it can be interrupted and repeated.
func ResetLanes(ctx context.Context, cfg *Target, log *slog.Logger, locate Locator, dryRun bool) (LanesReset, error) {
	return resetAnyLanes(ctx, cfg, lanesOptions{logger: log, dryRun: dryRun, confirmed: true, locate: locate})
}

func resetAnyLanes(ctx context.Context, cfg *Target, o lanesOptions) (LanesReset, error) {
	if cfg.LogOnly() {
		return resetLogOnlyLanes(ctx, cfg, o)
	}
	return resetLanes(ctx, cfg, o)
}

type lanesOptions struct {
	logger    *slog.Logger
	dryRun    bool
	keepTopic bool    // it holds the log position
	confirmed bool    // an operator has said that this table replaces the bound one, even if it may be a copy
	locate    Locator // optional
}

func resetLanes(ctx context.Context, cfg *Target, o lanesOptions) (LanesReset, error) {
	outbox, err := ExcludeRelays(ctx, cfg, "lanes reset")
	if err != nil {
		return LanesReset{}, err
	}
	defer func() { _ = outbox.Close() }()
	res, err := bindLanes(ctx, cfg, outbox.Queue(), o)
	if err != nil || !o.confirmed {
		return res, err
	}
	if lost, err := acceptLoss(checkCompanion(ctx, cfg, outbox.Queue()), o.logger); !lost || o.dryRun {
		return res, err
	}
	return res, forgetCompanion(ctx, cfg, outbox.Queue())
}

// bindLanes binds outbox.name to a table that the caller has locked.
func bindLanes(ctx context.Context, cfg *Target, store Queue, o lanesOptions) (res LanesReset, err error) {
	res = LanesReset{Outbox: cfg.Outbox.Name, Lanes: int32(cfg.Relay.Lanes), DryRun: o.dryRun}
	site, err := NewSite(ctx, cfg, store, nil)
	if err != nil {
		return res, err
	}
	res.Table = site.Name()
	group, err := cfg.Cluster.Group(conn.Options{Logger: o.logger}, GroupOptions(cfg, site))
	if err != nil {
		return res, err
	}
	defer group.Close()
	state, err := group.Guard.Survey(ctx, intentOf(o.confirmed), o.dryRun)
	if err != nil {
		return res, err
	}
	res.PreviousTable, res.PreviousLanes, res.Unreadable = state.Table, state.Lanes, state.Unreadable
	if o.keepTopic && state.Lanes > res.Lanes {
		return res, errFewerLanes
	}
	found := markInto(store, &res.Unmarked)
	if o.dryRun {
		found = countInto(store, &res.Unmarked)
	}
	if err = found(ctx, state.Sent); err == nil && o.locate != nil {
		err = topicSearch{cfg: cfg, q: store, locate: o.locate, log: orDiscard(o.logger), found: found}.run(ctx, state.Decision.Search)
	}
	if err != nil || o.dryRun {
		return res, err
	}
	return res, group.Guard.Rebind(ctx, state)
}

func intentOf(confirmed bool) lineage.Intent {
	if confirmed {
		return lineage.Confirm
	}
	return lineage.Rebind
}

// TakeProgress marks the rows that the table's relays had published under a former outbox.name, and counts them.
// formerTable is what the table was called then, or "" if that is not certain.
func TakeProgress(ctx context.Context, cfg *Target, former, formerTable string, q Queue, log *slog.Logger) (marked int, err error) {
	table, err := q.Identity(ctx)
	if err != nil {
		return 0, err
	}
	site := lineage.NewSite(cmp.Or(formerTable, table), lineage.Options{Outbox: former, FindReplays: replayFinder(q)})
	state, err := surveyGroup(ctx, cfg, site, lineage.Confirm, false, log)
	if err != nil {
		return 0, err
	}
	return markSent(ctx, q, state.Sent)
}
