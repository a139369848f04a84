// Package retention removes settled outbox rows once they are old enough.
package retention

import (
	"context"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/retention/archive"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Table is what retention needs from a store.
type Table interface {
	SQL() *sqlstore.Admin
	// LockRetention returns nil if another process holds the lock.
	LockRetention(ctx context.Context) (*db.Lock, error)
	TableBytes(ctx context.Context) (int64, error)
}

// Policy says how long rows are kept.
type Policy = sqlstore.Retention

// Pruner applies a policy to a table. It is not safe for concurrent use.
type Pruner struct {
	Table  Table
	Policy Policy
	Batch  int
	// BeforeDelete, if set, saves the rows of a.Table that match where, and returns their ids. Only those are deleted.
	BeforeDelete func(ctx context.Context, a *sqlstore.Admin, where string) (ids []string, err error)
	// Upkeep, if set, starts every pass, even with an empty policy. It returns the number of rows it removed.
	Upkeep func(ctx context.Context, dryRun bool) (rows int64, err error)
	// KeepRows leaves all removal to Upkeep.
	KeepRows bool

	head, sweep       string // the ids after which background passes resume
	rewindAt, sweepAt time.Time
	swept             time.Duration // spent on the current walk of pruneScattered
}

// New returns the pruner that the configuration describes.
func New(cfg *config.Config, table Table, partitions OpenPartitions, log *slog.Logger) *Pruner {
	r := cfg.Retention
	p := &Pruner{Table: table, Policy: Policy{Sent: r.Sent, Dead: r.Dead}, Batch: r.Batch}
	if r.Mode == "partition" {
		p.Upkeep, p.KeepRows = partitionUpkeep(partitions, p, log), true
	}
	if r.Mode == "archive" {
		p.BeforeDelete = func(ctx context.Context, a *sqlstore.Admin, where string) ([]string, error) {
			return archive.Save(ctx, a, r.ArchiveDir, where, nil)
		}
	}
	return p
}

// Deletes reports whether relays with this configuration delete outbox rows.
func Deletes(cfg *config.Config) bool {
	return cfg.Relay.AfterSend == "delete" || cfg.Retention.Sent > 0 || cfg.Retention.Dead > 0
}

// Idle reports whether a pass would have nothing to do.
func (p *Pruner) Idle() bool { return p.Policy == Policy{} && p.Upkeep == nil }

// Interval is the time between background passes: a tenth of the shortest retention, from a second to a minute.
func (p *Pruner) Interval() time.Duration {
	interval := time.Minute
	for _, keep := range []time.Duration{p.Policy.Sent, p.Policy.Dead} {
		if keep > 0 {
			interval = min(interval, keep/10)
		}
	}
	return max(interval, time.Second)
}
