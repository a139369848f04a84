package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/source/db"
)

func (d *doctor) blockedKeys(ctx context.Context) error {
	if exists, err := d.query(ctx, d.dialect.TableExists([]string{"inbox_parked"})); len(exists) == 0 {
		return err
	}
	rows, err := d.query(ctx, fmt.Sprintf(`SELECT consumer_group, count(DISTINCT record_key)
		FROM (SELECT consumer_group, record_key FROM inbox_parked WHERE consumer_group <> '' LIMIT %d) p GROUP BY consumer_group ORDER BY 1`, 100*sampleRows))
	if err != nil && db.Denied(err) {
		d.Skip(diagnosis.Say("inbox_parked is unreadable; grant this user SELECT on it"), "inbox.blocked")
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(groupSearch))
	defer cancel()
	for _, r := range rows {
		group, count := r[0].String, r.Int(1)
		if d.groups = append(d.groups, group); count > 0 {
			count = d.withoutSkipped(ctx, group, count)
		}
		if count > 0 {
			d.Add("inbox.blocked", fmt.Sprintf("group %q has blocked keys: %d", group, count),
				diagnosis.Say("see the keys and their causes with ").Run("postrider inbox blocked --group "+shellquote.Word(group)).
					Say("\nif the consumer uses Skip, their later events do not wait"))
		}
	}
	return err
}

// withoutSkipped corrects a count of the keys in inbox_parked. Only their records say which failed under Skip, so the
// count stands if Kafka cannot be read.
func (d *doctor) withoutSkipped(ctx context.Context, group string, count int64) int64 {
	if len(d.Config.Kafka) == 0 {
		return count
	}
	g := blocked.Group{Name: group, Cluster: d.Config.Cluster, Table: ops.PoolTable(&d.Config.Config, d.db)}
	keys, err := g.List(ctx, "")
	if err != nil || !slices.ContainsFunc(keys, blocked.Key.Skipped) {
		return count
	}
	return int64(len(slices.DeleteFunc(keys, blocked.Key.Skipped)))
}

// deadLetters fails only for records that will soon expire, because the deployment that fixes their cause must go ahead.
func (d *doctor) deadLetters(ctx context.Context, client *kgo.Client, groups []ops.ConsumerGroup, list waits.List) {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(groupSearch))
	defer cancel()
	for _, g := range groups {
		counted, err := d.Watcher.Groups.CountDeadLetters(ctx, client, g)
		var own, all int64
		for topic, origin := range counted.Origins {
			if all += origin.Open; slices.Contains(g.Topics, topic) || d.InboxOnly {
				own += origin.Open
			}
		}
		i := slices.IndexFunc(list.Declared, func(declared *waits.Declared) bool { return declared.Group == g.Name })
		if i >= 0 {
			own = max(own, *cmp.Or(list.Declared[i].DeadLetters, new(int64)))
		}
		var oldest deadletters.Letter
		ours := len(g.Topics) > 0 || own > 0 || slices.Contains(d.groups, g.Name)
		if ours {
			d.deadLetterRetention(ctx, client, g.DeadLetterTopic())
		}
		if all > 0 && ours {
			oldest, err = d.Watcher.Groups.DeadLetters(g).Oldest(ctx)
		}
		evidence := fmt.Sprintf("group %q has open dead letters: %d", g.Name, own)
		fix := diagnosis.Say("replay or discard them; see ").Run("postrider deadletters list --group " + shellquote.Word(g.Name))
		switch {
		case err != nil:
			d.Skip(diagnosis.Say("group "+g.Name+": ").Then(diagnosis.Message(err)), "deadletters.expiring")
		case !oldest.Expires.IsZero() && time.Until(oldest.Expires) < day:
			d.Add("deadletters.expiring", fmt.Sprintf("group %q has open records (%d), and the oldest can expire at %s", g.Name, all, oldest.Expires.Format(time.RFC3339)),
				fix.Say("\nor raise retention.ms of topic "+g.DeadLetterTopic()))
		case own > 0 && i >= 0:
			d.Warn("deadletters.open", evidence, fix)
		case own > 0:
			d.Note("deadletters.open", diagnosis.Say(evidence+"; ").Then(fix))
		}
	}
}
