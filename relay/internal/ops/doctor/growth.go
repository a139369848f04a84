package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/db"
)

const (
	manyRows   = 100 // fewer old rows are not worth a finding
	largeTable = 1 << 30
)

var fixGrowth = diagnosis.Say("count the rows that a week's retention would delete: ").Run("postrider prune --dry-run --set retention.sent=7d").
	Say("\nto delete them permanently, set retention.sent; retention.mode: archive saves them to files first\n" +
		"to keep them, add --ignore outbox.growing")

func (d *doctor) growth(ctx context.Context) error {
	oldest, err := d.store.List(ctx, event.Filter{Limit: sampleRows})
	if err != nil {
		return err
	}
	size, err := d.store.TableBytes(ctx)
	if err != nil {
		return err
	}
	now, err := d.now(ctx)
	if err != nil {
		return err
	}
	keep := d.Config.Retention.Sent
	limit, policy, fix := keep+day, keep.String(), diagnosis.Say("see what a pass would delete, or why it fails: ").Run("postrider prune --dry-run")
	switch {
	case keep == 0:
		limit, policy, fix = 30*day, "not set", fixGrowth
		if size > largeTable && !d.dialect.Traits().Embedded {
			limit = 0
		}
	case d.Config.Retention.Mode == "partition": // a partition stays until its newest row expires
		limit += 31 * day
	}
	old := 0
	for _, e := range oldest {
		switch sent := cmp.Or(e.SentAt, e.UpdatedAt, e.CreatedAt); {
		case e.State != event.StateSent:
			d.seen = append(d.seen, e)
		case sent.IsZero() && limit > 0:
			d.Skip(diagnosis.Say("sent rows have no timestamp"), "outbox.growing")
		case now.Sub(sent) > limit:
			old++
		}
	}
	if old >= manyRows {
		age := ""
		if limit > 0 {
			age = fmt.Sprintf(" more than %dd ago", limit/day)
		}
		d.Add("outbox.growing", fmt.Sprintf("%d of the oldest %d rows were sent%s; the size is %d MiB and retention.sent is %s", old, len(oldest), age, size>>20, policy), fix)
	}
	return nil
}

// logOnlyGrowth goes by creation time, since no row is marked as sent.
func (d *doctor) logOnlyGrowth(ctx context.Context) error {
	table, err := d.box.Table(ctx)
	if err != nil || table.SQL().Columns.CreatedAt == "" || d.Config.Retention.Sent > 0 {
		d.Skip(diagnosis.Say("in log-only mode, this needs a readable created_at column and applies only without retention.sent"), "outbox.growing")
		return nil
	}
	rows, err := table.SQL().List(ctx, event.Filter{Limit: sampleRows})
	old := len(slices.DeleteFunc(rows, func(row event.EventRow) bool { return row.Age <= 30*day }))
	if old >= manyRows {
		d.Add("outbox.growing", fmt.Sprintf("%d of %d sampled rows are more than 30d old, and retention.sent is not set", old, sampleRows),
			diagnosis.Say("count the rows that a week's retention would delete: ").Run("postrider prune --dry-run --set retention.sent=7d").
				Say("\nto delete them permanently, including any that the first start skipped, set retention.sent\nto keep them, add --ignore outbox.growing"))
	}
	return err
}

// cascade finds what would keep the configured deletions from running.
func (d *doctor) cascade(ctx context.Context) error {
	if !retention.Deletes(&d.Config.Config) {
		return nil
	}
	table, err := d.box.Table(ctx)
	if err != nil {
		return err
	}
	if warning := table.SQL().HiddenCascades(ctx); warning != nil {
		d.Skip(warning, "table.cascade")
	}
	return table.SQL().CheckCascade(ctx)
}

// deletePrivilege only warns, because a relay that cannot prune still publishes.
func (d *doctor) deletePrivilege(ctx context.Context) error {
	if r := d.Config.Retention; r.Sent == 0 && r.Dead == 0 || r.Mode == "partition" {
		return nil
	}
	table, err := d.box.Table(ctx)
	if err != nil {
		return err
	}
	a := table.SQL()
	// Other errors, such as that of a read-only session, say nothing about the privilege.
	if _, err := a.Query(ctx, "EXPLAIN DELETE FROM "+a.Name+" WHERE FALSE"); err != nil && a.SQLState(err) == "42501" {
		d.Warn("table.privileges", "retention is set, but this user may not delete from "+a.Name+", so the table will keep growing",
			diagnosis.SQL(db.Grant(ctx, a.DB(), a.Query, "DELETE", a.Name)))
	}
	return nil
}
