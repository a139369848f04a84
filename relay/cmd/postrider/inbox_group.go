package main

import (
	"context"
	"database/sql"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
	"github.com/postrider/postrider/relay/internal/ops/positions"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// groupFlags belong to the commands that move a group's positions.
type groupFlags struct {
	group       string
	dryRun, yes bool
	anyName     bool // The command also takes a name that the group no longer has.
}

func (f *groupFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.group, "group", "", "consumer group (required)")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&f.yes, "yes", false, yesUsage)
}

// openGroup is a group in its consumer's database.
type openGroup struct {
	*positions.Group
	*groupFlags
	c       *cli
	target  *store.Target
	table   *sqlstore.Admin
	db      *sql.DB
	dialect outbox.Dialect
	client  *kgo.Client
	changed int64 // the number of events in the audit entry
}

func (c *cli) withGroup(ctx context.Context, f *groupFlags, do func(context.Context, *openGroup) error) error {
	if f.group == "" {
		return diagnosis.Usage.New("--group", "is required").Say("pass the consumer group")
	}
	loaded, err := c.load(needDatabase, needKafka)
	if err != nil {
		return err
	}
	db, dialect, err := connectDatabase(ctx, loaded, store.ExistingFile)
	if err != nil {
		return err
	}
	defer db.Close()
	return c.onGroup(ctx, &openGroup{groupFlags: f, table: ops.PoolTable(&loaded.Config, db), db: db, dialect: dialect}, &loaded.Config, do)
}

// onGroup completes a group whose database is open.
func (c *cli) onGroup(ctx context.Context, g *openGroup, cfg *config.Config, do func(context.Context, *openGroup) error) (err error) {
	g.c, g.target = c, c.target(cfg).Linked(c.logger(cfg))
	if err := g.target.Cluster.Reach(ctx); err != nil {
		return err
	}
	if g.client, err = g.target.Cluster.Client(); err != nil {
		return err
	}
	defer g.client.Close()
	if g.Group, err = g.read(ctx, g.group); err != nil {
		return err
	} else if !g.anyName {
		if err := g.RequireCurrentName(ctx); err != nil {
			return err
		}
	}
	return do(ctx, g)
}

func (g *openGroup) read(ctx context.Context, group string) (*positions.Group, error) {
	return positions.Read(ctx, g.db, g.dialect, kadm.NewClient(g.client), group)
}

func (g *openGroup) inbox() inboxtable.Group { return inboxtable.Group{Name: g.group, Table: g.table} }

func (g *openGroup) inboxIn(tx *sql.Tx) inboxtable.Group {
	return inboxtable.Group{Name: g.group, Table: ops.TableOn(outbox.Dialect(g.table.Engine), tx)}
}

// inTransaction changes the group's rows all at once.
func (g *openGroup) inTransaction(ctx context.Context, change func(inboxtable.Group) error) error {
	tx, err := g.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := change(g.inboxIn(tx)); err != nil {
		return err
	}
	return tx.Commit()
}

// requireStopped only warns in a dry run, because a preview is most useful before the outage begins.
func (g *openGroup) requireStopped(ctx context.Context) error {
	err := g.RequireStopped(ctx)
	if err != nil && g.dryRun {
		g.c.talk("warning: %s", printable(strings.SplitN(err.Error(), "\n", 2)[0]))
		return nil
	}
	return err
}

// skips returns the events that the group was told to pass over, by a discard or by inbox skip.
func (g *openGroup) skips(ctx context.Context) (inboxtable.Skips, error) {
	skips, err := g.inbox().Skips(ctx)
	if err != nil {
		return nil, err
	}
	discards, err := g.discards(ctx)
	for _, d := range discards {
		skips.Add(d.EventID)
	}
	return skips, err
}

// deadLetters returns the group's topic, which the caller closes.
func (g *openGroup) deadLetters(ctx context.Context) (*deadletters.Topic, error) {
	return deadletters.New(g.target.Cluster, ops.FindDeadLetterTopic(ctx, g.target.Cluster, g.group))
}

// openLetters counts the group's open dead letters, or those of some events.
func (g *openGroup) openLetters(ctx context.Context, ids ...string) (int, error) {
	topic, err := g.deadLetters(ctx)
	if err != nil {
		return 0, err
	}
	defer topic.Close()
	_, open, err := topic.List(ctx, deadletters.Filter{Group: g.group, IDs: ids}, 0)
	if ops.NoTopic(err) {
		return 0, nil
	}
	return open, err
}

func (g *openGroup) warnOfUnseenTopics() {
	_, unseen := g.Topics()
	for _, topic := range unseen {
		g.c.talk("warning: topic %s was not checked, because it is deleted or this user may not describe it", printable(topic))
	}
}

// change asks, and then runs act under an audit entry. In a dry run it does nothing.
func (g *openGroup) change(ctx context.Context, plan, action string, details map[string]string, act func() error) error {
	if g.dryRun {
		return nil
	}
	if !g.yes {
		if err := g.c.confirm(ctx, plan); err != nil {
			return err
		}
	}
	g.c.stopper.allow(changeGrace)
	details["group"] = g.group
	audit, selection := ops.Audit{Actor: whoami(), Table: g.target.Table().Name}, ops.AuditSelection{Filters: details, EventIDs: []string{}}
	warn := func(text string) { g.c.talk("warning: %s", printable(text)) }
	_, err := ops.Audited(ctx, g.table, audit, action, selection, warn, func() (int64, error) {
		err := act()
		return g.changed, err
	})
	return err
}
