package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/shellquote"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/ops"
)

func (d *doctor) blockedKeys(ctx context.Context) error {
	if exists, err := d.query(ctx, d.dialect.TableExists([]string{"inbox_parked"})); len(exists) == 0 {
		return err
	}
	rows, err := d.query(ctx, fmt.Sprintf(`SELECT consumer_group, count(DISTINCT record_key)
		FROM (SELECT consumer_group, record_key FROM inbox_parked LIMIT %d) p GROUP BY consumer_group ORDER BY 1`, 100*sampleRows))
	if err != nil && db.Denied(err) {
		d.Skip("inbox_parked is unreadable; grant this user SELECT on it", "inbox.blocked")
		return nil
	}
	for _, r := range rows {
		if d.groups = append(d.groups, r[0].String); r.Int(1) > 0 {
			d.Add("inbox.blocked", fmt.Sprintf("group %q has blocked keys: %d", r[0].String, r.Int(1)),
				"see the keys and their causes with postrider inbox blocked --group "+shellquote.Word(r[0].String)+
					"\nif the consumer uses Skip, their later events do not wait")
		}
	}
	return err
}

// expiring covers the groups in this database, and those that read a topic that the outbox can route to.
func (d *doctor) expiring(ctx context.Context) error {
	if len(d.Config.Kafka) == 0 || d.found("kafka.connection", "kafka.acl") || d.InboxOnly && len(d.groups) == 0 {
		return nil
	}
	var topics []string
	if !d.InboxOnly {
		topics = d.eventTopics(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	var groups []ops.GroupDeadLetters
	if !d.InboxOnly {
		groups, _ = ops.DeadLetterGroups(ctx, d.Config, topics) // other users' groups may be unreadable
	}
	for _, g := range groups {
		d.groups = append(d.groups, g.Name)
	}
	for _, group := range slices.Compact(slices.Sorted(slices.Values(d.groups))) {
		topic, oldest, open, err := ops.OpenDeadLetters(ctx, d.Config, group)
		if err != nil {
			d.Skip("group "+group+": "+err.Error(), "deadletters.expiring")
		} else if open > 0 && !oldest.Expires.IsZero() && time.Until(oldest.Expires) < day {
			d.Add("deadletters.expiring", fmt.Sprintf("group %q has open records (%d), and the oldest can expire at %s", group, open, oldest.Expires.Format(time.RFC3339)),
				"replay or discard them; see postrider deadletters list --group "+shellquote.Word(group)+"\nor raise retention.ms of topic "+topic)
		}
	}
	return nil
}
