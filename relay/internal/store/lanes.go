package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/db/rowtag"
	"github.com/postrider/postrider/relay/kafka"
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
func ResetLanes(ctx context.Context, cfg *config.Config, log *slog.Logger, locate Locator, dryRun bool) (LanesReset, error) {
	return resetAnyLanes(ctx, cfg, lanesOptions{logger: log, dryRun: dryRun, confirmed: true, locate: locate})
}

func resetAnyLanes(ctx context.Context, cfg *config.Config, o lanesOptions) (LanesReset, error) {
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

func resetLanes(ctx context.Context, cfg *config.Config, o lanesOptions) (LanesReset, error) {
	// Under a name that no relay can have, the table's lock excludes them all.
	exclusive := *cfg
	exclusive.Outbox.Name, exclusive.Relay.Claim = "lanes reset", relay.ClaimLanes
	outbox, err := Open(ctx, &exclusive, Repair)
	if err != nil {
		return LanesReset{}, err
	}
	if err := acquire(ctx, outbox.Queue(), errRelayRunning); err != nil {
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
func bindLanes(ctx context.Context, cfg *config.Config, store Queue, o lanesOptions) (res LanesReset, err error) {
	res = LanesReset{Outbox: cfg.Outbox.Name, Lanes: int32(cfg.Relay.Lanes), DryRun: o.dryRun}
	options, site, err := GroupOptions(ctx, cfg, store)
	if err != nil {
		return res, err
	}
	var located []relay.SentRow // A dry run counts them with the progress, which may list the same rows.
	if res.Table, site.Confirmed = options.Table, o.confirmed; o.locate != nil {
		search := topicSearch{cfg: cfg, q: store, locate: o.locate, log: orDiscard(o.logger), found: markInto(store, &res.Unmarked)}
		if o.dryRun {
			search.found = func(_ context.Context, sent []relay.SentRow) error {
				located = append(located, sent...)
				return nil
			}
		}
		site.Inherit = search.inherit
	}
	properties, _, _ := kafka.Parse(cfg.Kafka.Reveal()) // checked when the configuration was loaded
	group, err := kafka.NewGroup(properties, kafka.Options{Logger: o.logger}, options)
	if err != nil {
		return res, err
	}
	defer func() { _ = group.Close(ctx) }()
	err = group.Reset(ctx, o.dryRun, func(state kafka.GroupState) error {
		res.PreviousTable, res.PreviousLanes, res.Unreadable = state.Table, state.Lanes, state.Unreadable
		if o.keepTopic && state.Lanes > res.Lanes {
			return errFewerLanes
		}
		marks, err := missingMarks(ctx, store, append(located, state.Sent...))
		if res.Unmarked += len(marks); err != nil || o.dryRun {
			return err
		}
		return mark(ctx, store, marks, state.Sent)
	})
	return res, err
}

// inspectGroup waits for a group to be empty, ends its open transactions and passes its final state to use. It leaves
// the lanes as they are, and with dryRun the transactions too.
func inspectGroup(ctx context.Context, client kafka.Config, o kafka.GroupOptions, log *slog.Logger, dryRun bool, use func(kafka.GroupState) error) error {
	group, err := kafka.NewGroup(client, kafka.Options{Logger: log}, o)
	if err != nil {
		return err
	}
	defer func() { _ = group.Close(ctx) }()
	inspected := errors.New("inspected") // stops Reset before it changes anything
	if err = group.Reset(ctx, dryRun, func(state kafka.GroupState) error { return cmp.Or(use(state), inspected) }); errors.Is(err, inspected) {
		return nil
	}
	return err
}

// takeProgress marks the rows that the table's relays had published under a former outbox.name, and counts them.
// formerTable is what the table was called then, or "" if that is not certain.
func takeProgress(ctx context.Context, cfg *config.Config, former, formerTable string, q Queue, log *slog.Logger) (marked int, err error) {
	o, site, err := GroupOptions(ctx, cfg, q)
	if err != nil {
		return 0, err
	}
	o.Name, o.Table, o.Server = former, cmp.Or(formerTable, o.Table), &position.Site{FindReplays: site.FindReplays}
	client, _, _ := kafka.Parse(KafkaProperties(cfg)) // checked when the configuration was loaded
	err = inspectGroup(ctx, client, o, log, false, func(state kafka.GroupState) (err error) {
		marked, err = markSent(ctx, q, state.Sent)
		return err
	})
	return marked, err
}

// markSent marks those of the sent events that the table does not show as sent, and counts them.
func markSent(ctx context.Context, store Queue, sent []relay.SentRow) (int, error) {
	marks, err := missingMarks(ctx, store, sent)
	if err != nil {
		return 0, err
	}
	return len(marks), mark(ctx, store, marks, sent)
}

// missingMarks returns a mark for each sent event that the table does not show as sent. A row that now holds
// another event is left alone.
func missingMarks(ctx context.Context, store Queue, sent []relay.SentRow) ([]relay.Outcome, error) {
	type event struct {
		row  relay.RowID
		hash uint64
	}
	receipts := make(map[event]relay.Receipt, len(sent))
	rows := make([]relay.RowID, len(sent))
	for i, s := range sent {
		rows[i], receipts[event{s.Row, s.Event}] = s.Row, s.Receipt
	}
	slices.Sort(rows)
	unsettled, err := store.Unsettled(ctx, slices.Compact(rows))
	if err != nil {
		return nil, err
	}
	var marks []relay.Outcome
	for _, u := range unsettled {
		receipt, ok := receipts[event{u.Row, relay.HashEvent(rowtag.Join(u.EventID, u.Tag))}]
		if !ok { // 66410a9 had no tags
			receipt, ok = receipts[event{u.Row, relay.HashEvent(u.EventID)}]
		}
		if ok {
			marks = append(marks, relay.Outcome{Row: u.Row, EventID: u.EventID, Tag: u.Tag, From: u.State, State: relay.StateSent, Receipt: receipt})
		}
	}
	return marks, nil
}

// mark writes the marks and reads them back, since a trigger or a row security policy can drop one silently.
func mark(ctx context.Context, store Queue, marks []relay.Outcome, sent []relay.SentRow) error {
	const perStatement = 2000
	refused := &relay.SetupError{Kind: relay.SetupConflict, Thing: "lanes not reset",
		Fix: "wait for the lock, or correct the constraint, trigger or policy to allow the update, then repeat the command"}
	for part := range slices.Chunk(marks, perStatement) {
		if _, err := store.Settle(ctx, part); err != nil {
			refused.Reason, refused.Err = "events that are in Kafka cannot be marked as sent: "+err.Error(), err
			return refused
		}
	}
	left, err := missingMarks(ctx, store, sent)
	if err != nil || len(left) == 0 {
		return err
	}
	refused.Reason = fmt.Sprintf("%d events that are in Kafka cannot be marked as sent, such as row %s", len(left), left[0].Row)
	return refused
}
