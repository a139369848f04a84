package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/store"
)

// letterAct is a verb that closes letters.
type letterAct struct {
	flags  letterFlags
	act    deadletters.Act
	yes    bool
	verb   string
	warned bool
}

func lettersReplayCommand(c *cli) *cobra.Command {
	a := &letterAct{verb: "replay", act: deadletters.Act{Do: deadletters.Replayed}}
	cmd := a.command(c, &cobra.Command{
		Use:   "replay [EVENT_ID | PARTITION:OFFSET]…",
		Short: "Redeliver dead-letter records to their consumer group",
		Long: "Copy open dead-letter records to <group>.replay, which the group's consumers also read. The same\n" +
			"transaction records who replayed them and when. A record is refused unless all\n" +
			"earlier open records with its key are selected too (see --with-earlier).\n" +
			"Postrider's consumers hold back a key's later events. Under the policy skip, and with other\n" +
			"clients, newer events of the key may already have been applied.",
		Example: "  postrider deadletters replay --group points 0198c0de-0000-7000-8000-000000000001\n" +
			"  postrider deadletters replay --group points --class permanent --since 24h",
	})
	cmd.Flags().BoolVar(&a.act.WithEarlier, "with-earlier", false, "include earlier open records with the same keys")
	cmd.Flags().BoolVar(&a.act.ToOrigin, "to-origin", false, "publish the relay's own dead-letter records to their original topics")
	return cmd
}

func lettersDiscardCommand(c *cli) *cobra.Command {
	a := &letterAct{verb: "discard", act: deadletters.Act{Do: deadletters.Discarded}}
	return a.command(c, &cobra.Command{
		Use:   "discard [EVENT_ID | PARTITION:OFFSET]…",
		Short: "Discard dead-letter records without applying their events",
		Long: "Close dead-letter records permanently without applying their events. The group's inbox then drops any replay of them.\n" +
			"A blocked key continues once its later records are replayed or discarded too.\n" +
			"The records stay in the topic, with an audit record of who discarded them and when.",
		Example: "  postrider deadletters discard --group points 0198c0de-0000-7000-8000-000000000001\n" +
			"  postrider deadletters discard --group points --type OrderTested --dry-run",
	})
}

func (a *letterAct) command(c *cli, cmd *cobra.Command) *cobra.Command {
	a.flags.register(cmd, ops.DefaultLimit)
	cmd.Flags().Lookup("status").Usage = "accepts only open (default open)"
	cmd.Flags().BoolVar(&a.act.DryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVar(&a.yes, "yes", false, yesUsage)
	cmd.Flags().StringVar(&a.act.By, "by", "", "operator name for the audit record (default user@host)")
	cmd.Flags().StringVar(&a.act.Why, "reason", "", "reason to store beside each record, and in the audit table if there is one")
	all := cmd.Flags().Bool("all", false, "select all open records")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		filter, err := a.flags.read(ids)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(filter.States, func(s deadletters.State) bool { return s != deadletters.Open }) {
			return diagnosis.Usage.New("--status", "only open records can be "+string(a.act.Do)).Say("use --status open")
		}
		if !a.flags.selective(ids) && !*all {
			return diagnosis.Usage.New(commandName(cmd), "no records selected").Say("pass event ids, a filter such as --class permanent, or --all")
		}
		if a.act.By == "" {
			a.act.By = whoami()
		}
		a.act.Filter, a.act.Limit, a.act.Follow = filter, a.flags.limit, true
		stdin := c.keepConfigInput()
		return c.withLetters(cmd.Context(), &a.flags, func(cfg *store.Target, topic *deadletters.Topic) error {
			c.stopper.allow(changeGrace)
			a.act.CheckCopy = c.copyCheck(cmd.Context(), &cfg.Config, stdin, a.flags.topicName())
			return a.run(cmd.Context(), c, cfg, topic)
		})
	}
	return cmd
}

func (a *letterAct) run(ctx context.Context, c *cli, cfg *store.Target, topic *deadletters.Topic) error {
	selection := ops.DeadLetterSelection(a.act.Filter)
	// More than the named letters may be meant: without any, and with the earlier ones of their keys.
	look := a.act
	look.DryRun = true
	if !a.act.DryRun && !a.yes && (len(a.act.Filter.IDs) == 0 || a.act.WithEarlier) {
		found, err := topic.Run(ctx, look)
		if err != nil {
			return err
		}
		a.warn(c, topic)
		if found.Done > len(a.act.Filter.IDs) {
			if err := c.confirm(ctx, a.verb+" "+letters(found.Done)); err != nil {
				return err
			}
		}
		a.act, selection = a.act.Confirmed(found), ops.DeadLetterSelection(a.act.Filter, found.Letters...)
	} else if !a.act.DryRun && len(a.act.Filter.IDs) > 0 { // The audit entry gets their keys. The real run reports any error.
		found, _ := topic.Run(ctx, look)
		selection = ops.DeadLetterSelection(a.act.Filter, found.Letters...)
	}
	var res deadletters.Result
	run := func() (_ int64, err error) {
		res, err = topic.Run(ctx, a.act)
		return int64(res.Done + res.Followed), err
	}
	var err error
	if a.act.DryRun {
		_, err = run()
	} else {
		err = c.audited(ctx, cfg, ops.Audit{Actor: a.act.By, Reason: a.act.Why}, a.verb+"-letters", selection, a.act.Why != "", run)
	}
	if err != nil && res.Done == 0 {
		return errors.Join(append(res.Absent, err)...)
	}
	printed := a.print(c, res)
	a.warn(c, topic)
	if res.Beyond > 0 {
		c.talk("%s left open because of --limit; raise it or repeat the command", letters(res.Beyond))
	}
	if res.Done == 0 {
		a.flags.explainTopic(c)
	}
	if !a.act.DryRun && err == nil && len(res.Blocked) > 0 {
		c.talk("keys still blocked by the records of later events: %s", ops.NameKeys(res.Blocked))
		c.advise(diagnosis.Say("replay or discard those with --key, or see ").Run("postrider inbox blocked --group GROUP"))
	}
	return errors.Join(append([]error{err, printed}, res.Absent...)...)
}

// warn prints the warnings about the records that a replay has selected, once.
func (a *letterAct) warn(c *cli, topic *deadletters.Topic) {
	if a.warned || a.act.Do != deadletters.Replayed {
		return
	}
	a.warned = true
	for _, text := range topic.LastScan().Selected.ReplayWarnings() {
		c.talk("warning: %s", text)
	}
}

// actDocument is the JSON of a replay or a discard.
type actDocument struct {
	Selected *int             `json:"selected,omitempty"` // in a dry run
	Done     int              `json:"done"`               // 0 in a dry run
	Followed int              `json:"followed,omitempty"`
	Topics   []string         `json:"topics"`
	DryRun   bool             `json:"dry_run"`
	Letters  []ops.DeadLetter `json:"letters,omitzero"` // a dry run's: what would be done
}

func (a *letterAct) print(c *cli, res deadletters.Result) error {
	doc := actDocument{Done: res.Done, Followed: res.Followed, Topics: append([]string{}, res.Topics...), DryRun: a.act.DryRun}
	line := letters(res.Done) + " "
	if a.act.DryRun {
		doc.Selected, doc.Done, doc.Letters = &res.Done, 0, ops.DeadLettersOf(res.Letters)
		line += "would be "
	}
	line += string(a.act.Do)
	if len(res.Topics) > 0 && a.act.Do == deadletters.Replayed {
		line += " to " + strings.Join(res.Topics, ", ")
	}
	if res.Followed > 0 {
		line += "; " + letters(res.Followed) + " that arrived meanwhile replayed"
	}
	return c.print(doc, func(t *table) {
		if len(doc.Letters) > 0 {
			c.drawLetters(t, res.Letters)
		}
		t.row(line)
	})
}

// audited records a consumer's repair in the audit table, if the configured database has one. Such a repair does not need
// that database, so no failure to record it stops it. Such a failure is reported if an entry is expected.
func (c *cli) audited(ctx context.Context, cfg *store.Target, a ops.Audit, action string, s ops.AuditSelection, expected bool, act func() (int64, error)) error {
	warn := func(text string) {
		if expected {
			c.talk("warning: %s", printable(text))
		}
	}
	cause := errors.New("database.url is not set")
	if cfg.DatabaseURL() != "" {
		within, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		var db *sql.DB
		if db, cause = store.OpenDatabase(within, cfg.StoreURL(), store.ExistingFile); cause == nil {
			defer db.Close()
			a.Table, a.BestEffort = cfg.Table().Name, true
			_, err := ops.Audited(ctx, ops.PoolTable(&cfg.Config, db), a, action, s, warn, act)
			return err
		}
	}
	warn("the audit table is not updated: " + cause.Error())
	_, err := act()
	return err
}

func letters(n int) string { return number(n, "record") }

// whoami names the person at the keyboard, as far as the system knows.
func whoami() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	if host, err := os.Hostname(); err == nil {
		return fmt.Sprintf("%s@%s", name, host)
	}
	return name
}
