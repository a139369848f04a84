package inbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/inbox/cascade"
)

// PruneOptions say how old a note is when it goes, and at what pace.
type PruneOptions struct {
	// OlderThan is the age at which notes go, by the database's clock. Required, at least MinAge. Keep notes
	// as long as any record can come again: see CheckRetention.
	OlderThan time.Duration

	// TopicRetention is how long the topics that the group reads keep their records, the longest of them;
	// negative: for ever, as a compacted topic does. Zero: not told, and not compared.
	TopicRetention time.Duration

	// LongestReplay is how long after its retention a record may still be given back: from a dead-letter topic
	// or a backup. Defaults to none.
	LongestReplay time.Duration

	// Batch is how many notes one statement deletes at most. Defaults to 1000.
	Batch int

	// Pause is how long Prune rests after each statement that deleted something. Defaults to 10ms; negative:
	// not at all.
	Pause time.Duration

	// Limit is how many notes one call deletes at most. Defaults to no limit but the context's.
	Limit int64
	// DryRun counts the rows that would be deleted and changes nothing.
	DryRun bool
	// AllowCascade prunes even if a foreign key or trigger deletes rows of other tables with the inbox rows.
	AllowCascade bool
}

// Pruned is what a call of Prune did.
type Pruned struct {
	// Notes is how many were deleted.
	Notes int64

	// Horizon is the time in UTC before which nothing is remembered any more. The zero time when the call
	// ended before it was set.
	Horizon time.Time

	// Complete says that no note of the group is left that is older than asked for.
	Complete bool
}

// CheckRetention compares the age at which notes go with how long a record can come again. A note that goes
// earlier lets an event be applied twice. Negative topicRetention is for ever.
func CheckRetention(olderThan, topicRetention, longestReplay time.Duration) error {
	needed := topicRetention + longestReplay
	switch {
	case topicRetention < 0:
		return fmt.Errorf("inbox rows that are %s old are still needed: a topic has unlimited retention, so any record can be redelivered; "+
			"keep the rows, or use a watermark", olderThan)
	case olderThan < needed:
		return fmt.Errorf("inbox rows that are %s old are still needed: topic retention is %s and replays add %s; keep rows for %s", olderThan, topicRetention, longestReplay, needed)
	}
	return nil
}

func (o PruneOptions) withDefaults() PruneOptions {
	if o.Batch == 0 {
		o.Batch = 1000
	}
	if o.Pause == 0 {
		o.Pause = 10 * time.Millisecond
	}
	return o
}

func (o PruneOptions) check() error {
	var errs []error
	if o.OlderThan < MinAge {
		errs = append(errs, fmt.Errorf("PruneOptions.OlderThan: %s is less than %s", o.OlderThan, MinAge))
	}
	if o.TopicRetention != 0 {
		errs = append(errs, CheckRetention(o.OlderThan, o.TopicRetention, o.LongestReplay))
	}
	if o.Batch < 0 || o.Limit < 0 {
		errs = append(errs, errors.New("PruneOptions: Batch or Limit is negative"))
	}
	return errors.Join(errs...)
}

// Prune deletes the group's notes that are older than asked for, a batch at a time, each in a transaction of
// its own, until none is left or the limit or ctx ends it: then it returns what was done, with the error of
// ctx. It may be called at any time and from several places at once.
//
// The first thing it does is to note the horizon: a record from before it is refused by Apply and Take with
// ErrBeforeHorizon from then on, rather than taken for new. Once is not told the record's time and refuses
// nothing.
func (b *Inbox) Prune(ctx context.Context, db *sql.DB, options PruneOptions) (Pruned, error) {
	if b.err != nil {
		return Pruned{}, b.err
	}
	p, err := b.pruner(db, options.withDefaults())
	if err != nil {
		return Pruned{}, fmt.Errorf("prune %s: %w", b.table.name, err)
	}
	if err := p.run(ctx); err != nil {
		return p.done, fmt.Errorf("prune %s of group %s: %w", b.table.name, b.group, b.explain(err))
	}
	return p.done, nil
}

// pruner is one call of Prune. It walks through time in windows, from where the last call ended, and makes
// them as wide as one search may be. So each statement finds its notes by the index of processed_at in one narrow
// range, without a sort, and never comes again by what it deleted.
type pruner struct {
	*Inbox
	db      *sql.DB
	options PruneOptions
	sql     pruneSQL
	done    Pruned
}

func (b *Inbox) pruner(db *sql.DB, options PruneOptions) (*pruner, error) {
	if err := options.check(); err != nil {
		return nil, err
	}
	if b.horizon.name == "" {
		return nil, errors.New("pruning needs a horizon table, or old events would be treated as new; " +
			"create inbox_horizon (postrider schema apply --only inbox) and set Options.HorizonTable")
	}
	if b.table.day != "" {
		return nil, errors.New("a table with Options.Columns.EventDay is pruned by dropping daily partitions; call KeepDays")
	}
	statements, err := b.pruneSQL()
	return &pruner{Inbox: b, db: db, options: options, sql: statements}, err
}

// checkCascade keeps pruning from deleting the rows that refer to an inbox row.
func (p *pruner) checkCascade(ctx context.Context) error {
	if p.options.AllowCascade {
		return nil
	}
	found, err := cascade.Find(ctx, func(ctx context.Context, query string, args ...any) ([]string, error) {
		return committed(ctx, p.db, func(tx *sql.Tx) ([]string, error) { return cascade.On(tx)(ctx, query, args...) })
	}, p.table.dialect, p.table.name)
	if found == "" {
		return err
	}
	return &diagnosis.Diagnosis{ID: diagnosis.TableCascade, Reason: "that would also delete rows of " + found,
		Fix: diagnosis.Say("declare the foreign key ON DELETE SET NULL to keep them, or set PruneOptions.AllowCascade to delete them too")}
}

// count is the dry run of a walk up to end.
func (p *pruner) count(ctx context.Context, end time.Time) (err error) {
	if p.done.Notes, err = queryCommitted[int64](ctx, p.db, p.sql.count, p.group, p.horizon.stamp(end)); err != nil {
		return fmt.Errorf("count old inbox rows: %w", err)
	}
	if p.done.Complete = p.options.Limit == 0 || p.done.Notes <= p.options.Limit; !p.done.Complete {
		p.done.Notes = p.options.Limit
	}
	return nil
}

func (p *pruner) run(ctx context.Context) error {
	if err := p.checkCascade(ctx); err != nil {
		return err
	}
	var now, utc string // the clock that fills the column, and UTC
	if err := p.db.QueryRowContext(ctx, p.sql.clocks).Scan(&now, &utc); err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	noted, err := time.Parse(time.RFC3339Nano, now)
	if err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	utcNow, err := time.Parse(time.RFC3339Nano, utc)
	if err != nil {
		return fmt.Errorf("read the database's clock: %w", err)
	}
	end, horizon := noted.Add(-p.options.OlderThan), utcNow.Add(-p.options.OlderThan)
	if p.options.DryRun {
		if err := p.count(ctx, end); err != nil {
			return err
		}
		p.done.Horizon = horizon
		return nil
	}
	if _, err := execCommitted(ctx, p.db, p.sql.raise, p.group, p.horizon.stamp(horizon)); err != nil {
		return fmt.Errorf("record the horizon in %s: %w", p.horizon.name, err)
	}
	p.done.Horizon = horizon
	begin, err := p.begin(ctx, end)
	if err != nil {
		return err
	}
	reached, err := p.walk(ctx, begin, end)
	if reached.After(begin) {
		// However the walk ended, the next call need not come by here again.
		_, noting := execCommitted(context.WithoutCancel(ctx), p.db, p.sql.reach, p.horizon.stamp(reached), p.group)
		err = errors.Join(err, noting)
	}
	p.done.Complete = err == nil && !reached.Before(end)
	return err
}

// begin returns where the last call ended, or the time of the oldest note.
func (p *pruner) begin(ctx context.Context, end time.Time) (time.Time, error) {
	for _, query := range []string{p.sql.reached, p.sql.oldest} {
		text, err := queryCommitted[sql.NullString](ctx, p.db, query, p.group)
		if err != nil {
			return time.Time{}, fmt.Errorf("find the oldest inbox row: %w", err)
		}
		if text.Valid {
			at, err := time.Parse(time.RFC3339Nano, text.String)
			if err != nil {
				return time.Time{}, fmt.Errorf("find the oldest inbox row: %w", err)
			}
			return at, nil
		}
	}
	return end, nil
}

const (
	firstWindow = time.Minute
	leastWindow = time.Millisecond
)

// walk deletes from begin to end and returns up to where nothing is left.
func (p *pruner) walk(ctx context.Context, begin, end time.Time) (reached time.Time, err error) {
	width, step, remove := firstWindow, int64(p.options.Batch), p.deleteBatch
	if p.sql.list != "" {
		step, remove = max(step, maxListed), p.deleteListed
	}
	for begin.Before(end) {
		most := step
		if p.options.Limit > 0 {
			most = min(most, p.options.Limit-p.done.Notes)
		}
		if most == 0 {
			return begin, nil
		}
		until := begin.Add(width)
		if until.After(end) {
			until = end
		}
		n, err := remove(ctx, begin, until, most)
		if err != nil {
			return begin, err
		}
		switch {
		case n == most:
			width = max(width/2, leastWindow) // more may be left
		case n < most/2:
			begin, width = until, width*2
		default:
			begin = until
		}
	}
	return begin, nil
}

func (p *pruner) deleteBatch(ctx context.Context, from, until time.Time, most int64) (int64, error) {
	return p.delete(ctx, p.sql.remove, p.group, p.horizon.stamp(from), p.horizon.stamp(until), most)
}

// delete runs one statement, and pauses after it.
func (p *pruner) delete(ctx context.Context, statement string, args ...any) (int64, error) {
	result, err := execCommitted(ctx, p.db, statement, args...)
	if err != nil {
		return 0, fmt.Errorf("delete inbox rows: %w", err)
	}
	n, err := result.RowsAffected()
	if err != nil {
		return 0, fmt.Errorf("delete inbox rows: read rows affected: %w", err)
	}
	p.done.Notes += n
	return n, p.rest(ctx, n)
}

func (p *pruner) rest(ctx context.Context, deleted int64) error {
	if deleted == 0 || p.options.Pause < 0 {
		return ctx.Err()
	}
	pause := time.NewTimer(p.options.Pause)
	defer pause.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-pause.C:
		return nil
	}
}
