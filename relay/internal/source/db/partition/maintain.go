package partition

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db"
)

// spares is the number of partitions kept ahead of the active one.
const spares = 2

// Period returns how long a partition stays active: short enough that rows do not outlive their retention by
// much, and long enough that there are few partitions.
func Period(retention time.Duration) time.Duration {
	const day = 24 * time.Hour
	if retention == 0 {
		return day
	}
	return max(min(retention/7, day), retention/30, time.Second)
}

// Options control one round of maintenance.
type Options struct {
	Period  time.Duration // rotate once the active partition has been in use for this long
	Expired string        // SQL condition for a row that may be removed; "" drops nothing
	DryRun  bool
}

// Result reports what Maintain did or, in a dry run, would do.
type Result struct {
	DryRun    bool        `json:"dry_run"`
	Created   []string    `json:"created"`
	Activated string      `json:"activated,omitempty"`
	Dropped   []Partition `json:"dropped"`
	Rows      int64       `json:"rows"`
	Kept      []Kept      `json:"kept"`
}

// Kept is a closed partition that cannot be dropped yet.
type Kept struct {
	Partition
	Reason string `json:"reason"`
	// Overdue means that its last event has expired, but others have not.
	Overdue bool `json:"overdue"`
}

// Maintain creates spare partitions, rotates if that is due, and then drops the expired partitions.
// The result is valid even with an error.
func (t *Table) Maintain(ctx context.Context, o Options) (Result, error) {
	r := Result{DryRun: o.DryRun, Created: []string{}, Dropped: []Partition{}, Kept: []Kept{}}
	if !o.DryRun {
		release, err := t.Exclude(ctx)
		if err != nil {
			return r, failure("table "+t.label, err)
		}
		defer release()
	}
	all, active, err := t.load(ctx)
	if err != nil {
		return r, err
	}
	// A failure here, such as a full disk, must not prevent the drops.
	active, err = t.rotate(ctx, all, active, o, &r)
	err = failure("table "+t.label, err)
	for _, p := range all {
		if p.Number() < active && o.Expired != "" && !errors.Is(err, ErrBusy) {
			err = errors.Join(err, failure("partition "+p.Name, t.expire(ctx, p, o, &r)))
		}
	}
	return r, err
}

// rotate returns the partition that is active afterwards.
func (t *Table) rotate(ctx context.Context, all []Partition, active int64, o Options, r *Result) (int64, error) {
	next := active
	if i := slices.IndexFunc(all, func(p Partition) bool { return p.State == Active }); i >= 0 {
		// Not created_at, which writers may backdate.
		var due bool
		err := t.Conn.QueryRowContext(ctx, fmt.Sprintf("SELECT COALESCE("+t.Micros+" - "+t.Micros+" >= %d, FALSE)"+
			" FROM (SELECT sent_at, updated_at FROM %s ORDER BY id LIMIT 100) t",
			t.Now, "MIN(COALESCE(sent_at, updated_at))", o.Period.Microseconds(), all[i].Source)).Scan(&due)
		if err != nil {
			return active, err
		}
		if due {
			next++
		}
	} else if i := slices.IndexFunc(all, func(p Partition) bool { return p.State == Spare }); i >= 0 {
		next = all[i].Number() // the counter was reset, as by TRUNCATE
	}
	var create []int64
	for n := max(next, all[len(all)-1].Number()+1); n <= next+spares; n++ {
		create = append(create, n)
	}
	if !o.DryRun && (next != active || len(create) > 0) {
		if err := t.Advance(ctx, create, next); err != nil {
			return active, err
		}
	}
	for _, n := range create {
		r.Created = append(r.Created, t.Name(n))
	}
	if next != active {
		r.Activated = t.Name(next)
	}
	return next, nil
}

func (t *Table) expire(ctx context.Context, p Partition, o Options, r *Result) error {
	if err := t.readPeriod(ctx, &p); err != nil {
		return err
	}
	keep := func(reason string, overdue bool) error {
		r.Kept = append(r.Kept, Kept{p, reason, overdue})
		if p.Sealed && !o.DryRun {
			return t.Reopen(ctx, p)
		}
		return nil
	}
	var rows int64
	var err error
	if p.State == Dropping {
		o.Expired = Settled // its age was checked before it was detached
	} else {
		p.State = Closed
		// Two index lookups spare most rounds a full scan.
		_, err = t.CountExpired(ctx, "(SELECT * FROM "+p.Source+" ORDER BY id DESC LIMIT 1) t", o.Expired)
		if errors.Is(err, ErrChanged) {
			return keep("its last event is unsettled or has not expired", false)
		}
		if err == nil {
			_, err = t.CountExpired(ctx, p.Source+" t WHERE "+t.Failed, o.Expired)
		}
	}
	if err == nil && o.DryRun {
		rows, err = t.CountExpired(ctx, p.Source+" t", o.Expired)
	} else if err == nil {
		rows, err = t.Drop(ctx, p, o.Expired)
	}
	if errors.Is(err, ErrChanged) {
		return keep("it holds unsent, dead or recently sent events", true)
	}
	if err == nil {
		p.Rows = rows
		r.Dropped, r.Rows = append(r.Dropped, p), r.Rows+rows
	}
	return err
}

func failure(subject string, err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, ErrBusy):
		return fmt.Errorf("%s is %w", subject, err)
	case db.SQLState(err) == "42501":
		return fmt.Errorf("maintain %s: %w; connect as the table's owner, with CREATE on its schema", subject, err)
	case db.IsMySQLError(err, 1044, 1142):
		return fmt.Errorf("maintain %s: %w; grant ALTER, CREATE, INSERT, DROP and LOCK TABLES", subject, err)
	}
	return fmt.Errorf("maintain %s: %w", subject, err)
}
