package store

import (
	"context"
	"fmt"
	"log/slog"
	"maps"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/broker/binding"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/settings"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/lineage"
	"github.com/postrider/postrider/relay/internal/text/hostpattern"
	"github.com/postrider/postrider/relay/kafka"
)

// NewSite describes the table q to package lineage. search may be nil.
func NewSite(ctx context.Context, cfg *config.Config, q Queue, search func(context.Context, lineage.Decision) error) (*lineage.Site, error) {
	identity, err := q.Identity(ctx)
	if err != nil {
		return nil, err
	}
	polled, columns := markedTable{position.ServerOf(q), q}, q.SQL().Columns
	o := lineage.Options{
		Table: polled, Outbox: cfg.Outbox.Name, EventIDPrefix: cfg.Outbox.EventIDPrefix, Addresses: addressesOf(cfg),
		NoLanes: cfg.Relay.Claim != relay.ClaimLanes, LogOnly: cfg.LogOnly(), KeepsSent: q.SQL().KeepsSent(),
		Receipts: columns.KafkaOffset != "" && columns.CreatedAt != "", Search: search, FindReplays: replayFinder(q),
	}
	if o.LogOnly {
		o.Table = logOnlyTable{polled, cfg}
	}
	return lineage.NewSite(identity, o), nil
}

// GroupOptions describes the lane group of a site.
func GroupOptions(cfg *config.Config, site *lineage.Site) kafka.GroupOptions {
	c := cfg.Relay
	return kafka.GroupOptions{
		Name: site.Outbox, Relay: c.Name, Table: site.Name(), Server: site, Lanes: int32(c.Lanes), SessionTimeout: c.SessionTimeout,
		Replication: int16(max(c.CreateTopics.ReplicationFactor, 0)), EventIDPrefix: cfg.Outbox.EventIDPrefix,
	}
}

// OpenGuard returns a site's guard, for a command or a relay that joins no group. It makes no request.
func OpenGuard(cfg *config.Config, site *lineage.Site, log *slog.Logger) (guard *binding.Guard, closeGuard func(), err error) {
	properties := map[string]string{"connections.max.idle.ms": "20000"} // A relay rarely uses these connections.
	maps.Copy(properties, KafkaProperties(cfg))
	client, problems, _ := settings.Parse(properties)
	if len(problems) > 0 {
		return nil, nil, fmt.Errorf("kafka.%s: %s", problems[0].Property, problems[0].Reason)
	}
	if cfg.Kafka.Reloadable() {
		client = client.WithReload(cfg.Kafka.Reload, orDiscard(nil)) // A relay's other clients log each change.
	}
	c, err := conn.New(client, nil, conn.Options{Logger: log})
	if err != nil {
		return nil, nil, err
	}
	o := GroupOptions(cfg, site)
	return binding.New(control.New(c, control.Options{Outbox: o.Name, Relay: o.Relay, Table: o.Table, Lanes: o.Lanes,
		Replication: o.Replication, SessionTimeout: o.SessionTimeout, EventIDPrefix: o.EventIDPrefix}), site), c.Close, nil
}

func addressesOf(cfg *config.Config) lineage.Addresses {
	server, _ := dburl.Locate(cfg.DatabaseURL())
	known, _ := hostpattern.Parse(cfg.Database.KnownAddresses) // It was checked when the configuration was loaded.
	return lineage.NewAddresses(server, dburl.Addresses(cfg.DatabaseURL()), known)
}
