package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

const whyDeleted = " (the table has no last_error column to record a discard)"

func eventsRetryCommand(c *cli) *cobra.Command {
	return c.repairCommand(repairVerb{outcome: "retried", run: ops.Retry, redirects: true}, &cobra.Command{
		Use:   "retry [EVENT_ID…]",
		Short: "Retry FAILED and DEAD events now",
		Long: "Retry FAILED and DEAD events now and reset their retry count. This includes SENDING events\n" +
			"whose claim is older than relay.claim_timeout. A scheduled event is sent now if you select it by id\n" +
			"or with --status SCHEDULED, and a future-dated one with --status AHEAD. Events in other states are skipped.\n" +
			"A running relay then sends them; postrider events show tells how that went.",
		Example: "  postrider events retry 0198c0de-0000-7000-8000-000000000001\n  postrider events retry --status FAILED,DEAD --error 'topic ordres:' --to-topic orders",
	})
}

func eventsDiscardCommand(c *cli) *cobra.Command {
	discard := func(ctx context.Context, store store.Outbox, f event.Filter, o ops.RepairOptions) (ops.Repair, error) {
		return ops.Discard(ctx, store, f, o.Audit.Reason, o)
	}
	cmd := c.repairCommand(repairVerb{outcome: "discarded", run: discard}, &cobra.Command{
		Use:   "discard [EVENT_ID…]",
		Short: "Discard DEAD events and unblock their keys",
		Long: "Discard DEAD events without sending them, which unblocks their keys. Consumers will never get them.\n" +
			"The rows are kept, with the reason. Only a table with neither a last_error column nor a companion table cannot\n" +
			"record that, so its rows are logged and deleted after confirmation.\n" +
			"A SENDING event whose claim has expired is discarded only if you select it by id or with --status.\n" +
			"A scheduled event is canceled only if you select it by id or with --status SCHEDULED.",
		Example: "  postrider events discard 0198c0de-0000-7000-8000-000000000001 --reason 'order was a test'",
		PreRunE: func(cmd *cobra.Command, _ []string) error {
			if cmd.Flag("reason").Value.String() == "" {
				return diagnosis.Usage.New("--reason", "is required").Say("say why the events are discarded; the text is stored in last_error")
			}
			return nil
		},
	})
	cmd.Flag("reason").Usage = "reason to store in last_error and the audit table (required)"
	return cmd
}

// repairVerb is what differs between retry, discard and replay.
type repairVerb struct {
	outcome string // for the result line
	run     func(context.Context, store.Outbox, event.Filter, ops.RepairOptions) (ops.Repair, error)

	// Optional.
	limit     int    // default of --limit
	example   string // a typical filter
	redirects bool   // it takes --to-topic
}

// repairCommand adds what the repairs share to cmd.
func (c *cli) repairCommand(verb repairVerb, cmd *cobra.Command) *cobra.Command {
	var flags eventFlags
	options := ops.RepairOptions{Grace: commandGrace}
	flags.register(cmd, cmp.Or(verb.limit, ops.DefaultLimit))
	options.Warn = func(text string) { c.talk("warning: %s", printable(text)) }
	cmd.Flags().StringVar(&options.Audit.Reason, "reason", "", "reason to store in the audit table")
	cmd.Flags().StringVar(&options.Audit.Actor, "by", "", "name to store in the audit table (default user@host)")
	cmd.Flags().BoolVar(&options.DryRun, "dry-run", false, dryRunUsage)
	if verb.redirects {
		cmd.Flags().StringVar(&options.ToTopic, "to-topic", "", "send the events to this topic instead")
	}
	yes := cmd.Flags().Bool("yes", false, yesUsage)
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		if !flags.selective(ids) {
			return diagnosis.Usage.New(commandName(cmd), "no events selected").Then(diagnosis.Say("pass event ids or a filter such as " + cmp.Or(verb.example, "--status DEAD")))
		}
		if all, _ := cmd.Flags().GetBool("all-outboxes"); all && len(ids) > 0 {
			return diagnosis.Usage.New("--all-outboxes", "cannot be combined with event ids, which may name other events in other outboxes").
				Say("use --outbox NAME; ").Run("postrider trace EVENT_ID --all-outboxes").Say(" finds it")
		}
		filter, err := flags.read(ids)
		if err != nil {
			return err
		}
		if !*yes {
			options.Confirm = func(n int, deletes bool) error {
				if deletes {
					return c.confirm(cmd.Context(), "delete "+number(n, "event")+whyDeleted)
				}
				return c.confirm(cmd.Context(), cmd.Name()+" "+number(n, "event"))
			}
		}
		role := store.Repair
		if options.DryRun {
			role = store.Read
		}
		return c.onStore(cmd.Context(), role, func(cfg *store.Target, store store.Outbox) error {
			c.warnStatusCollisions(cfg.Table().States, filter.States)
			options.Logger, options.Audit.Table, options.Router = c.logger(&cfg.Config), cfg.Table().Name, new(cfg.Router())
			if options.ToTopic == "NAME" && ops.FindTopic(cmd.Context(), cfg, options.ToTopic) != nil { // A remedy was pasted as it is.
				return diagnosis.Usage.New("--to-topic", "NAME is a placeholder, and no such topic was found").Say("replace NAME with the topic's name")
			}
			if missing := ops.TopicWarning(cmd.Context(), cfg, options.ToTopic); missing != "" {
				options.Warn(missing)
			}
			c.stopper.allow(changeGrace)
			res, err := verb.run(cmd.Context(), store, filter, options)
			if err != nil && res.Done == 0 {
				return slowFilter(cmd.Context(), err, store, filter)
			}
			doc := struct {
				ops.Repair
				Selected *int64 `json:"selected,omitempty"` // in a dry run
			}{Repair: res}
			if res.DryRun {
				doc.Selected = &res.Done
			}
			printErr := c.print(doc, func(t *table) { t.row(repairLine(res, verb.outcome)) })
			switch {
			case res.Done+res.Skipped == 0 && res.After == "":
				c.explainTopicFilter(filter)
			case res.After != "":
				c.talk("more events match; to continue, repeat the command with %s--after %s", fixedAges(filter.Period, res.Period), shellquote.Word(res.After))
			case res.More && res.DryRun:
				c.talk("more events match than --limit %d; raise it to count them", filter.Limit)
			case res.More && err == nil:
				c.talk("more events match than --limit %d; raise it or repeat the command", filter.Limit)
			}
			return errors.Join(err, printErr, errors.Join(res.Refused...))
		})
	}
	return cmd
}

func repairLine(res ops.Repair, outcome string) string {
	if res.Deletes {
		outcome = "deleted" + whyDeleted
	}
	if res.DryRun {
		outcome = "would be " + outcome
	}
	line := fmt.Sprintf("%d %s, %d skipped", res.Done, outcome, res.Skipped)
	if res.Skipped > 0 {
		line += " (not in an eligible state)"
	}
	return line
}

// fixedAges returns the flags that replace a period's ages, which would have moved past some events.
func fixedAges(asked, fixed event.Period) (flags string) {
	if asked.Since.Age > 0 {
		flags += "--since " + fixed.Since.String() + " "
	}
	if asked.Until.Age > 0 {
		flags += "--until " + fixed.Until.String() + " "
	}
	return flags
}
