package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
)

// blockedFlags say which keys of which group are meant.
type blockedFlags struct {
	letterFlags
	key   string
	waits bool // also list the events that wait in their place

	unlisted int // the keys that wait, but that their consumers do not name
}

func (f *blockedFlags) register(cmd *cobra.Command, keyUsage string) {
	f.registerTopic(cmd)
	cmd.Flag("group").Usage += " (required)"
	cmd.Flags().StringVar(&f.key, "key", "", keyUsage)
}

func (c *cli) withBlocked(ctx context.Context, f *blockedFlags, do func(*store.Target, *blocked.Group, []blocked.Key) error) error {
	if f.group == "" {
		return diagnosis.Usage.New("--group", "is required").Say("pass the consumer group")
	}
	loaded, err := c.load(needDatabase, needKafka)
	if err != nil {
		return err
	}
	db, _, err := connectDatabase(ctx, loaded, store.ExistingFile)
	if err != nil {
		return err
	}
	defer db.Close()
	cfg := c.target(&loaded.Config).Linked(c.logger(&loaded.Config))
	if err := cfg.Cluster.Reach(ctx); err != nil {
		return because(ctx, err)
	}
	g := &blocked.Group{Name: f.group, DeadTopic: f.topic, Cluster: cfg.Cluster, Table: ops.PoolTable(&cfg.Config, db), Backdated: cfg.Record.Timestamp != ""}
	keys, err := g.List(ctx, f.key)
	if noTable := errors.Is(err, blocked.ErrNoTable); f.waits && (err == nil || noTable) {
		c.explainSkipped(keys)
		found, waitErr := g.Waits(ctx, waits.NewWatcher(cfg))
		if waitErr != nil {
			c.talk("warning: waiting events may be missing: %s", printable(waitErr.Error()))
		}
		if i := slices.IndexFunc(found, func(w waits.Wait) bool { return w.Kind == waits.OffsetLost }); i >= 0 {
			c.talk("warning: %s; see docs/operate/recipes.md#closing-a-gap", printable(found[i].String()))
		}
		if keys = blocked.WithWaits(keys, found, f.key); noTable && len(keys) > 0 { // Waits are known from Kafka alone.
			c.talk("warning: inbox_parked is missing or unreadable in this database, so dead letters are not listed")
			err = nil
		}
		f.unlisted = (waits.List{Waits: found}).UnlistedKeys()
	}
	if err == nil {
		if g.Caveat != "" && blocked.Count(keys, blocked.Lost) > 0 {
			c.talk("warning: %s", printable(g.Caveat))
		}
		err = do(cfg, g, keys)
	}
	return because(ctx, err)
}

func inboxBlockedCommand(c *cli) *cobra.Command {
	f := blockedFlags{waits: true}
	cmd := &cobra.Command{
		Use:   "blocked",
		Short: "List a consumer group's blocked keys, and what it is waiting for",
		Long: "List the keys whose later events wait for a failed one. That event is dead (it has an open dead-letter\n" +
			"record), retrying (it is in a retry or replay topic), lost (its record is gone), waiting (the consumer\n" +
			"has not given it up) or paused. A dead letter blocks its key only in Postrider's own consumers.\n" +
			"For those under the policy skip, and those of other clients, use postrider deadletters list.",
		Example: "  postrider inbox blocked --group points\n  postrider inbox blocked --group points --key ORD-10001 -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.withBlocked(cmd.Context(), &f, func(_ *store.Target, _ *blocked.Group, keys []blocked.Key) error {
				err := c.print(keys, func(t *table) { c.drawBlocked(t, keys) })
				c.explainWaits(keys)
				if len(keys) == 0 && f.unlisted > 0 {
					c.talk("cannot tell whether this key waits: %s of the group wait without being listed; see the consumer's log", number(f.unlisted, "key"))
				} else if len(keys) == 0 {
					c.talk("no blocked keys of group %s in this database", printable(f.group))
					c.advise(blocked.OtherClients)
				} else if len(keys[0].Events) > 0 {
					if blocked.Count(keys, blocked.Lost) > 0 {
						c.talk("a release takes lost events from their closed dead letters or their topic, and gives up only those that Kafka no longer has; --dry-run names them")
					}
					key := "KEY"
					if f.key != "" {
						key = shellquote.Word(f.key)
					}
					c.advise(diagnosis.Say("fix the cause, then free a key with: ").Run("postrider inbox release --group GROUP --key " + key + " --reason TEXT"))
				}
				return err
			})
		},
	}
	f.register(cmd, "show only this message key")
	return cmd
}

func (c *cli) drawBlocked(t *table, keys []blocked.Key) {
	t.header("KEY", "TOPIC", "EVENT ID", "STATE", "WAITING", "BLOCKED", "ERROR")
	for _, k := range keys {
		since, _ := time.Parse(time.RFC3339Nano, deref(k.BlockedAt))
		reason := c.fit(deref(k.Error))
		if k.Wait != nil && (len(k.Events) == 0 || k.Error == nil) { // It ends with the next try, so it is not shortened.
			reason = k.Wait.Reason()
		} else if k.Wait != nil {
			reason += "; " + k.Wait.Reason()
		}
		t.row(k.Key, k.Topic, deref(k.EventID), k.State, k.Waiting, short(since), reason)
	}
}

func (c *cli) explainSkipped(keys []blocked.Key) {
	skipped := 0
	for _, k := range keys {
		if k.Skipped() {
			skipped += len(k.Events)
		}
	}
	if skipped > 0 {
		c.talk("not listed, because the policy Skip blocks no key: %s", number(skipped, "failed event"))
	}
}

func (c *cli) explainWaits(keys []blocked.Key) {
	unlisted, retried := 0, false
	for _, k := range keys {
		if k.Wait != nil {
			unlisted, retried = unlisted+k.Wait.MoreKeys, retried || k.State == blocked.Waiting && !k.Wait.WholePartition()
		}
	}
	if unlisted > 0 {
		c.talk("also waiting, but not listed: %s", number(unlisted, "key"))
	}
	if retried {
		c.talk("a waiting event needs no release; find its error in the consumer's log, and fix the cause")
	}
}

type inboxRelease struct {
	blockedFlags
	audit       ops.Audit
	dryRun, yes bool
}

func inboxReleaseCommand(c *cli) *cobra.Command {
	var r inboxRelease
	cmd := &cobra.Command{
		Use:   "release",
		Short: "Free a blocked key, even if its dead-letter records are gone",
		Long: "Replay a key's parked events in order. One without an open dead-letter record, as after a restore, is taken from its\n" +
			"closed record or from its topic, and one that was discarded is discarded again. Events that Kafka no longer has are\n" +
			"given up; to apply one after all, publish it again with postrider events replay. Events from before the inbox was\n" +
			"pruned are given up too, because they may have been applied.\n" +
			"This is for Postrider's own consumers. For another client, use postrider deadletters replay.",
		Example: "  postrider inbox release --group points --key ORD-10001 --reason 'handler fixed' --dry-run",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case r.key == "":
				return diagnosis.Usage.New("--key", "is required").Say("pass a key from ").Run("postrider inbox blocked --group GROUP")
			case r.audit.Reason == "":
				return diagnosis.Usage.New("--reason", "is required").Say("say why the key is released")
			}
			return c.withBlocked(cmd.Context(), &r.blockedFlags, func(cfg *store.Target, g *blocked.Group, keys []blocked.Key) error {
				return r.run(cmd.Context(), c, cfg, g, keys)
			})
		},
	}
	r.register(cmd, "message key (required)")
	cmd.Flags().StringVar(&r.audit.Reason, "reason", "", "reason to store in the audit table (required)")
	cmd.Flags().StringVar(&r.audit.Actor, "by", "", "name to store in the audit table (default user@host)")
	cmd.Flags().BoolVar(&r.dryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&r.yes, "yes", false, yesUsage)
	return cmd
}

func (r *inboxRelease) run(ctx context.Context, c *cli, cfg *store.Target, g *blocked.Group, keys []blocked.Key) (err error) {
	if len(keys) == 0 {
		return diagnosis.NotFound.New("key "+r.key, "is not blocked by a dead or lost event of group "+r.group).
			Say("see ").Run("postrider inbox blocked --group GROUP").Say("\n").Then(blocked.OtherClients)
	}
	if err := g.Locate(ctx, keys); err != nil {
		return err
	}
	selection := blocked.Selection(r.group, keys)
	doc := struct {
		Selected int      `json:"selected"`
		Lost     []string `json:"lost_event_ids"`
		Found    []string `json:"recovered_event_ids"`
		Undone   []string `json:"repeated_discard_ids"`
		DryRun   bool     `json:"dry_run"`
		blocked.Released
	}{Selected: len(keys), Lost: blocked.LostIDs(keys), Found: blocked.IDs(keys, blocked.Recoverable),
		Undone: blocked.IDs(keys, blocked.Undone), DryRun: r.dryRun}
	old := blocked.BeforeHorizon(keys...)
	plan := "replay " + letters(blocked.Count(keys, blocked.Dead)+len(doc.Found)-len(old)) + " of key " + printable(r.key)
	if len(doc.Undone) > 0 {
		plan += " and repeat " + number(len(doc.Undone), "discard")
	}
	if len(doc.Lost) > 0 {
		plan += " and give up on " + number(len(doc.Lost), "lost event")
	}
	if len(old) > 0 {
		plan += " and discard " + letters(len(old)) + " from before the inbox's horizon"
		c.talk("warning: the inbox was pruned and cannot tell whether these were applied, so a release discards them: %s",
			printable(cut(strings.Join(old, " "), 2000)))
	}
	if len(doc.Undone) > 0 {
		c.talk("discarded earlier: %s", printable(cut(strings.Join(doc.Undone, " "), 2000)))
	}
	if len(doc.Lost) > 0 {
		c.talk("lost: %s", printable(cut(strings.Join(doc.Lost, " "), 2000)))
	}
	if !r.dryRun && !r.yes {
		if err := c.confirm(ctx, plan); err != nil {
			return err
		}
	}
	if !r.dryRun {
		c.stopper.allow(changeGrace)
		r.audit.Actor, r.audit.Table, g.Reason = cmp.Or(r.audit.Actor, whoami()), cfg.Table().Name, r.audit.Reason
		warn := func(text string) { c.talk("warning: %s", printable(text)) }
		_, err = ops.Audited(ctx, g.Table, r.audit, "release-keys", selection, warn, func() (_ int64, err error) {
			if doc.Released, err = g.Release(ctx, keys, r.audit.Actor); err == nil && doc.Blocked > 0 {
				err = blocked.ErrBlockedAgain
			}
			return int64(doc.GivenUp + doc.Replayed + doc.Discarded + doc.Repeated), err
		})
	}
	printed := c.print(doc, func(t *table) {
		if r.dryRun {
			c.drawBlocked(t, keys)
			t.row("would " + plan)
		} else {
			t.row(letters(doc.Replayed) + " replayed, " + number(doc.GivenUp, "lost event") + " given up")
		}
		if doc.Recovered > 0 {
			t.row(letters(doc.Recovered) + " recovered from closed dead letters or the event topic")
		}
		if doc.Repeated > 0 {
			t.row(number(doc.Repeated, "discard") + " repeated")
		}
		if doc.Discarded > 0 {
			t.row(letters(doc.Discarded) + " from before the inbox's horizon discarded")
		}
	})
	return errors.Join(err, printed)
}
