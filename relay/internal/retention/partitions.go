package retention

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db/partition"
)

// OpenPartitions opens separate connections for maintenance, whose scans can outlast the store's statement timeout.
type OpenPartitions func(context.Context) (*partition.Table, error)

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
func partitionUpkeep(open OpenPartitions, p *Pruner, log *slog.Logger) func(context.Context, bool) (int64, error) {
	wait, warned := partition.DefaultWait, map[string]bool{}
	return func(ctx context.Context, dryRun bool) (int64, error) {
		o, err := PartitionOptions(ctx, p.Table, p.Policy, dryRun)
		if err != nil {
			return 0, err
		}
		t, err := open(ctx)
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
