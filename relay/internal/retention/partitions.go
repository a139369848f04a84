package retention

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/retention/partition"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
)

// OpenPartitions opens separate connections for maintenance, whose scans can outlast the store's statement timeout.
func OpenPartitions(ctx context.Context, cfg *config.Config, table Table) (*partition.Table, error) {
	d, open := outbox.Dialect(table.SQL().Engine), mysql.OpenDB
	switch {
	case d == outbox.SQLite:
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "database", Reason: "SQLite has no partitioned tables",
			Fix: "use retention.mode: delete"}
	case !cfg.Table().Own:
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "table " + cfg.Table().Name,
			Reason: "is mapped, and Postrider manages the partitions of its own table only", Fix: "use retention.mode: delete"}
	case d == outbox.Postgres:
		open = postgres.OpenDB
	}
	db, err := open(ctx, cfg.StoreURL())
	if err != nil {
		return nil, err
	}
	return partition.Open(ctx, db, d, cfg.Table().Name)
}

// PartitionOptions returns the maintenance options for a policy, with the cutoffs fixed at the current database time.
func PartitionOptions(ctx context.Context, table Table, policy Policy, dryRun bool) (o partition.Options, err error) {
	o = partition.Options{Period: partition.Period(policy.Sent), DryRun: dryRun}
	if policy != (Policy{}) {
		a := table.SQL()
		a.ReusesIDs = false // rotation has stored a higher id counter
		o.Expired, err = a.Expired(ctx, policy)
	}
	return o, err
}

// partitionUpkeep returns Pruner.Upkeep for retention.mode: partition.
func partitionUpkeep(cfg *config.Config, p *Pruner, log *slog.Logger) func(context.Context, bool) (int64, error) {
	wait, warned := partition.DefaultWait, map[string]bool{}
	return func(ctx context.Context, dryRun bool) (int64, error) {
		o, err := PartitionOptions(ctx, p.Table, p.Policy, dryRun)
		if err != nil {
			return 0, err
		}
		t, err := OpenPartitions(ctx, cfg, p.Table)
		if err != nil {
			return 0, err
		}
		defer t.Close()
		t.Wait = wait
		r, err := t.Maintain(ctx, o)
		if dryRun {
			return r.Rows, err
		}
		// Overlapping slow transactions would defeat a fixed wait every time.
		if wait = partition.DefaultWait; errors.Is(err, partition.ErrBusy) {
			wait = min(2*t.Wait, time.Minute)
		}
		if r.Activated != "" {
			log.Info("partition activated", "partition", r.Activated)
		}
		for _, dropped := range r.Dropped {
			delete(warned, dropped.Name)
			log.Info("partition dropped", "partition", dropped.Name, "rows", dropped.Rows)
		}
		for _, kept := range r.Kept {
			if kept.Overdue && !warned[kept.Name] {
				warned[kept.Name] = true
				log.Warn("partition kept past its retention", "partition", kept.Name, "reason", kept.Reason)
			}
		}
		return r.Rows, err
	}
}
