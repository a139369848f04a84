package retention

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// passTime bounds a background pass, so that a long backlog delays neither Upkeep nor a waiting command.
	passTime = 30 * time.Second
	// rereadRows is how many rows a background pass may read in vain, at the start of the table and again in the sweep.
	rereadRows    = 10_000
	sweepInterval = time.Minute
	// restFactor is how much longer than a walk over the whole table the pause after it lasts.
	restFactor = 10
)

// Options selects the kind of pass. By default it reads the whole table.
type Options struct {
	DryRun bool // only count, without the lock
	// Background skips the young part of the table, pauses between batches and ends after passTime.
	Background bool
	Progress   func(removed int64) // optional; called with each batch's count
}

// Result is what a pass did, even if it failed.
type Result struct {
	Rows int64
	More bool // a background pass ran out of time
}

// Run makes one pass. It returns ErrBusy if another is under way.
func (p *Pruner) Run(ctx context.Context, o Options) (_ Result, err error) {
	r := &pass{Pruner: p, Options: o, admin: p.Table.SQL()}
	if o.DryRun {
		err = r.run(ctx)
	} else {
		err = WithLock(ctx, p.Table, r.run)
	}
	return r.Result, err
}

type pass struct {
	*Pruner
	Options
	Result
	admin  *sqlstore.Admin
	expiry sqlstore.Expiry
	began  time.Time
}

func (r *pass) run(ctx context.Context) (err error) {
	if r.Upkeep != nil {
		var n int64
		n, err = r.Upkeep(ctx, r.DryRun)
		r.count(n)
	}
	if r.KeepRows || r.Policy == (Policy{}) {
		return err
	}
	return errors.Join(err, r.prune(ctx))
}

func (r *pass) prune(ctx context.Context) (err error) {
	r.began = time.Now()
	if err := r.admin.CheckCascade(ctx); err != nil {
		return err
	}
	if r.expiry, err = r.admin.Expiry(ctx, r.Policy); err != nil {
		return err
	}
	never := func(sqlstore.Page) bool { return false }
	if !r.Background {
		_, err = r.walk(ctx, r.expiry.Scan, "", never)
		return err
	}
	if !r.admin.IntegerIDs() {
		return r.pruneScattered(ctx)
	}
	if r.Policy.Dead > 0 {
		if _, err := r.walk(ctx, r.expiry.ScanDead, "", never); err != nil || r.More {
			return err
		}
	}
	if r.Policy.Sent > 0 {
		if err := r.pruneHead(ctx); err != nil || r.More {
			return err
		}
	}
	return r.advanceSweep(ctx)
}

// pruneHead walks from the oldest row to the first young page. Later passes skip a long stretch of old rows that must
// stay, such as the backlog of a blocked key, until rewindAt.
func (r *pass) pruneHead(ctx context.Context) error {
	if r.began.After(r.rewindAt) {
		r.head, r.rewindAt = "", r.began.Add(min(r.Policy.Sent/2, time.Hour))
	}
	kept := 0
	last, err := r.walk(ctx, r.expiry.Scan, r.head, func(p sqlstore.Page) bool {
		if kept += p.Rows - len(p.Expired); kept > rereadRows && !p.Young {
			r.head = p.Last
		}
		return p.Young
	})
	if err == nil && r.More {
		r.head, r.rewindAt = last, r.rewindAt.Add(2*passTime) // finish this walk before starting over
	}
	return err
}

// pruneScattered walks the whole table, because ids such as UUIDs say nothing about a row's age.
func (r *pass) pruneScattered(ctx context.Context) error {
	if r.began.Before(r.sweepAt) {
		return nil
	}
	last, err := r.walk(ctx, r.expiry.Scan, r.sweep, func(sqlstore.Page) bool { return false })
	if err != nil {
		return err
	}
	if r.sweep, r.swept = last, r.swept+time.Since(r.began); !r.More {
		r.sweepAt, r.swept = time.Now().Add(min(restFactor*r.swept, time.Hour)), 0
	}
	return nil
}

// advanceSweep continues a slow walk over the whole table, for expired rows whose ids are out of time order.
func (r *pass) advanceSweep(ctx context.Context) error {
	if r.began.Before(r.sweepAt) {
		return nil
	}
	kept := 0
	last, err := r.walk(ctx, r.expiry.Scan, r.sweep, func(p sqlstore.Page) bool {
		kept += p.Rows - len(p.Expired)
		return kept >= rereadRows && len(p.Expired) == 0
	})
	if err != nil {
		return err
	}
	if r.sweep = last; !r.More {
		r.sweepAt = r.began.Add(sweepInterval)
	}
	return nil
}

type scanFunc func(ctx context.Context, after string, limit int) (sqlstore.Page, error)

// walk removes expired rows page by page. It returns the id at which it stopped, or "" at the end of the table.
func (r *pass) walk(ctx context.Context, scan scanFunc, after string, stop func(sqlstore.Page) bool) (string, error) {
	for dense := false; ; {
		began := time.Now()
		if r.More = r.Background && began.Sub(r.began) > passTime; r.More {
			return after, nil
		}
		if dense { // most of the next ids will have expired too, so reading them first would double the work
			n, last, err := r.expiry.DeleteNext(ctx, after, r.Batch)
			if err != nil {
				return after, err
			}
			r.count(n)
			after, dense = last, n > int64(r.Batch/2)
		} else {
			page, err := scan(ctx, after, r.Batch)
			if err == nil {
				err = r.remove(ctx, page.Expired)
			}
			if err != nil || page.Rows < r.Batch {
				return "", err
			}
			if after = page.Last; stop(page) {
				return after, nil
			}
			dense = len(page.Expired) > r.Batch/2 && !r.DryRun && r.BeforeDelete == nil
		}
		// SQLite's writers poll for its one write lock, and would starve without a gap.
		if r.Background || r.admin.DB().Traits().Embedded && !r.DryRun {
			if !task.Sleep(ctx, time.Since(began)) {
				return after, ctx.Err()
			}
		}
	}
}

func (r *pass) remove(ctx context.Context, ids []string) (err error) {
	if r.DryRun || len(ids) == 0 {
		r.count(int64(len(ids)))
		return nil
	}
	if r.BeforeDelete != nil {
		if ids, err = r.BeforeDelete(ctx, r.admin, r.expiry.Where(ids)); err != nil || len(ids) == 0 {
			return err
		}
	}
	n, err := r.expiry.Delete(ctx, ids)
	r.count(n)
	return err
}

func (r *pass) count(n int64) {
	if r.Rows += n; r.Progress != nil {
		r.Progress(n)
	}
}
