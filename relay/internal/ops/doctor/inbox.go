package doctor

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
)

func (d *doctor) inbox(ctx context.Context) error {
	q := d.dialect.Inbox()
	var tables, keys int
	if err := d.db.QueryRowContext(ctx, q.Tables).Scan(&tables); err != nil {
		return err
	}
	if d.hasInbox = tables >= 2; !d.hasInbox {
		const missing = "inbox_events or inbox_horizon is missing or unreadable"
		if d.InboxOnly {
			d.Add("inbox.table", missing, diagnosis.Say("if the consumer has run before, correct database.url or grant this user SELECT on both\nfor a new consumer: ").
				Run("postrider schema apply --only inbox"))
		} else {
			d.Skip(diagnosis.Say(missing+"; run ").Run("postrider doctor --inbox --database-url URL").Say(" on each consumer's database"), "inbox.growing", "duplicates.inbox-key")
		}
		return nil
	}
	if err := d.db.QueryRowContext(ctx, q.UniqueKeys).Scan(&keys); err != nil {
		return err
	}
	if keys == 0 {
		d.Add("duplicates.inbox-key", "no unique index of inbox_events includes event_id",
			diagnosis.Say("stop the consumers, keep one row of each repeated event, so that it still counts as applied, then run: ").
				SQL("CREATE UNIQUE INDEX inbox_events_key ON inbox_events (consumer_group, event_id)"))
	}
	rows, err := d.query(ctx, fmt.Sprintf(`SELECT consumer_group, count(*) FROM (SELECT consumer_group, processed_at FROM inbox_events %s LIMIT %d) e
		WHERE processed_at < %s AND consumer_group NOT IN (SELECT consumer_group FROM inbox_horizon WHERE updated_at > %s)
		GROUP BY consumer_group HAVING count(*) >= %d ORDER BY 1`, q.OldestFirst, 10*sampleRows, d.dialect.DaysAgo(30), d.dialect.DaysAgo(8), manyRows))
	for _, r := range rows {
		d.Add("inbox.growing", fmt.Sprintf("group %q has at least %s rows older than 30 days and was not pruned in the past week", r[0].String, r[1].String),
			diagnosis.Say("count what pruning would delete, with TOPICS replaced by those that the group reads: ").
				Run("postrider inbox prune --dry-run --older-than 30d --topics TOPICS --group "+shellquote.Word(r[0].String)).
				Say("\nrun it daily with --yes instead of --dry-run to delete those rows; the inbox then rejects older records"))
	}
	return err
}
