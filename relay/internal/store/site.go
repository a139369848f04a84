package store

import (
	"context"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/kafka"
)

// GroupOptions describes the lane group of an outbox whose engine polls q.
func GroupOptions(ctx context.Context, cfg *config.Config, q Queue) (kafka.GroupOptions, *position.Site, error) {
	table, err := q.Identity(ctx)
	site := &position.Site{Server: position.ServerOf(q), Address: addressOf(cfg), Identity: q.Identity, NoLanes: cfg.Relay.Claim != relay.ClaimLanes,
		History: func(ctx context.Context, last position.Witness) (position.History, error) {
			return history(ctx, q, last)
		},
		Reused: func(ctx context.Context, last position.Witness) (bool, error) {
			if !isRowID(q, last.Row) {
				return false, nil
			}
			rows, err := q.SQL().Rows(ctx, []string{last.Row})
			return len(rows) > 0 && position.WitnessOf(last.Row, rows[0].ID, rows[0].AggregateID) != last, err
		},
		Holds: func(ctx context.Context, sample position.Witness) (bool, error) {
			own, err := sampleOf(ctx, cfg, q, sample.Row)
			return own.Row != "" && own == sample, err
		},
		FindReplays: func(ctx context.Context, rows map[relay.RowID]bool) (map[relay.RowID]bool, error) {
			return findReplays(ctx, q, rows)
		}}
	if cfg.LogOnly() {
		site.MoveCommand = "postrider source resume"
		site.History = func(ctx context.Context, _ position.Witness) (position.History, error) {
			st, err := ShowSource(ctx, cfg)
			if st.State == PositionLost {
				return position.Lacks, err
			}
			return position.Continues, err
		}
	}
	return groupOptions(cfg, table, site), site, err
}

func groupOptions(cfg *config.Config, table string, site *position.Site) kafka.GroupOptions {
	c := cfg.Relay
	return kafka.GroupOptions{
		Name: cfg.Outbox.Name, Relay: c.Name, Table: table, Server: site, Lanes: int32(c.Lanes), SessionTimeout: c.SessionTimeout,
		Replication: int16(max(c.CreateTopics.ReplicationFactor, 0)), EventIDPrefix: cfg.Outbox.EventIDPrefix,
	}
}

func addressOf(cfg *config.Config) string {
	hosts, _ := dburl.Locate(cfg.DatabaseURL())
	return position.Digest(hosts)[:8]
}

// history looks for the event that was published last.
func history(ctx context.Context, q Queue, last position.Witness) (position.History, error) {
	switch {
	case last == position.Witness{}:
		return position.Continues, nil
	case !isRowID(q, last.Row):
		return position.Lacks, nil
	}
	rows, err := q.SQL().Rows(ctx, []string{last.Row})
	switch {
	case len(rows) == 0 || position.WitnessOf(last.Row, rows[0].ID, rows[0].AggregateID) != last:
		return position.Lacks, err
	case rows[0].State != relay.StateSent:
		return position.Unmarked, err
	}
	return position.Continues, err
}

// Inheritor returns a relay's position.Site.Inherit. Where the saved progress may not list every published row, it
// looks for the unsent rows in their topics, for up to limit.
func Inheritor(cfg *config.Config, q Queue, locate Locator, limit time.Duration, log *slog.Logger) func(context.Context, position.Inheritance) error {
	return func(ctx context.Context, in position.Inheritance) error {
		var marked int
		search := topicSearch{cfg: cfg, q: q, locate: locate, limit: limit, log: log, found: markInto(q, &marked)}
		err := search.inherit(ctx, in)
		if marked > 0 {
			log.Info("events that are already in their topics were marked as sent", "events", marked)
		}
		return err
	}
}

// mayBeRewound reports whether the table may show events as unsent that were published, and that no progress lists.
func mayBeRewound(ctx context.Context, q Queue, in position.Inheritance) (bool, error) {
	if in.Expired || in.Relation > position.Successor {
		return true, nil
	}
	switch h, err := history(ctx, q, in.Last); h {
	case position.Lacks:
		return q.SQL().KeepsSent() || in.Relation != position.Same, err
	case position.Unmarked: // A crash leaves it so too, but then the takeover marks it.
		listed, err := in.Listed(ctx, relay.RowID(in.Last.Row))
		return !listed, err
	default:
		return false, err
	}
}
