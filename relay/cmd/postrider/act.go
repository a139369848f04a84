package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/relay/config"
)

// Bounds of what one command changes, and looks at to explain itself, and of the events that one statement names.
const (
	mostChanged = 10_000
	mostNamed   = 1_000
)

const whyDeleted = " (the table has no last_error column to keep it as discarded)"

// act is a verb that changes events.
type act struct {
	verb, did, takes string
	states           []relay.State // apart from abandoned rows
	anyAbandoned     bool          // abandoned rows need not be selected by id or state
	flags            eventFlags
	dryRun           bool
	yes              bool
	do               func(ctx context.Context, s relay.Admin, f relay.Filter, dry bool) (done, skipped int64, err error)
	eligible         func(r *relay.EventRow) bool
	loses            func(s relay.Admin) bool // whether the rows are lost to the table
}

func eventsRetryCommand(c *cli) *cobra.Command {
	a := &act{
		verb: "retry", did: "made due now", takes: "FAILED and DEAD events, and SENDING events whose claim has expired", states: []relay.State{relay.StateFailed, relay.StateDead},
		eligible: func(r *relay.EventRow) bool { return r.State == relay.StateFailed || r.State == relay.StateDead },
		loses:    func(relay.Admin) bool { return false }, anyAbandoned: true,
		do: func(ctx context.Context, s relay.Admin, f relay.Filter, dry bool) (int64, int64, error) {
			return s.Retry(ctx, f, dry)
		},
	}
	return a.command(c, &cobra.Command{
		Use:   "retry [EVENT_ID…]",
		Short: "Send FAILED and DEAD events again, now",
		Long: "retry makes FAILED and DEAD events due now, and resets their attempts. It also takes SENDING events\n" +
			"whose claim is older than relay.claim_timeout. Events in other states are skipped.",
		Example: "  postrider events retry 0198c0de-0000-7000-8000-000000000001\n  postrider events retry --status DEAD --topic orders --yes",
	})
}

func eventsDiscardCommand(c *cli) *cobra.Command {
	var reason string
	a := &act{
		verb: "discard", did: "discarded", takes: "DEAD events, and SENDING events whose claim has expired", states: []relay.State{relay.StateDead},
		eligible: func(r *relay.EventRow) bool { return r.State == relay.StateDead && !r.Discarded },
		loses:    func(s relay.Admin) bool { return !s.KeepsDiscarded() },
		do: func(ctx context.Context, s relay.Admin, f relay.Filter, dry bool) (int64, int64, error) {
			return s.Discard(ctx, f, reason, dry)
		},
	}
	cmd := a.command(c, &cobra.Command{
		Use:   "discard [EVENT_ID…]",
		Short: "Give up DEAD events so that they no longer hold their keys",
		Long: "discard gives up DEAD events: they are never sent, and later events of their keys go on. The rows stay,\n" +
			"marked as discarded with the reason. A table without a last_error column loses the rows instead: then it\n" +
			"asks first, also for named events, and logs what goes.\n" +
			"A SENDING event whose claim has expired is discarded only if you select it by id or with --status.",
		Example: "  postrider events discard 0198c0de-0000-7000-8000-000000000001 --reason 'order was a test'",
	})
	cmd.Flags().StringVar(&reason, "reason", "", "why, kept in last_error (required)")
	discard := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		if reason == "" {
			return &usageError{thing: "--reason", reason: "is missing", next: "say why the events are given up: it is kept in last_error"}
		}
		return discard(cmd, ids)
	}
	return cmd
}

func (a *act) command(c *cli, cmd *cobra.Command) *cobra.Command {
	a.flags.register(cmd, mostChanged)
	cmd.Flags().BoolVar(&a.dryRun, "dry-run", false, "say what would be done, change nothing")
	cmd.Flags().BoolVar(&a.yes, "yes", false, "do not ask before changing more than the named events")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		if !a.flags.selective(ids) {
			return &usageError{thing: cmd.CommandPath(), reason: "names no events", next: "give event ids or a filter such as --status DEAD"}
		}
		filter, err := a.flags.read(ids)
		if err != nil {
			return err
		}
		return c.withStore(cmd.Context(), func(cfg *config.Config, store app.Store) error {
			c.warnStatusCollisions(cfg.Table().States, filter.States)
			return a.run(cmd.Context(), c, cfg, store, filter)
		})
	}
	return cmd
}

func (a *act) run(ctx context.Context, c *cli, cfg *config.Config, store relay.Admin, filter relay.Filter) error {
	did, loses := a.did, a.loses(store)
	if loses {
		did = "deleted" + whyDeleted
	}
	left, err := a.leftAlone(ctx, store, filter)
	if err != nil {
		return err
	}
	look := filter
	look.Limit++ // one more tells that there are more
	done, skipped, err := a.do(ctx, store, look, true)
	if err != nil {
		return fmt.Errorf("%s events: %w", a.verb, err)
	}
	more := done > int64(filter.Limit)
	done = min(done, int64(filter.Limit))
	if !a.dryRun && done > 0 {
		if done, err = a.carryOut(ctx, c, cfg, store, filter, loses); err != nil && done == 0 {
			return err
		}
	}
	doc := struct {
		Done    int64 `json:"done"`
		Skipped int64 `json:"skipped"`
		DryRun  bool  `json:"dry_run"`
		Deletes bool  `json:"deletes"`
	}{done, skipped, a.dryRun, loses}
	printed := c.print(doc, func(t *table) {
		would := ""
		if a.dryRun {
			would = "would be "
		}
		t.row(fmt.Sprintf("%s %s%s, %d left alone (another state)", events(done), would, did, skipped))
	})
	if more && err == nil {
		c.talk("there are more, beyond --limit %d: raise it, or repeat the command when these are through", filter.Limit)
	}
	return errors.Join(append([]error{err, printed}, left...)...)
}

// carryOut acts on the filter's events: where a person is asked or the log keeps what goes, on just those that they are
// told of, whatever else the filter means by then.
func (a *act) carryOut(ctx context.Context, c *cli, cfg *config.Config, store relay.Admin, filter relay.Filter, loses bool) (done int64, err error) {
	if !loses && (a.yes || len(filter.EventIDs) > 0) {
		return a.change(ctx, store, filter)
	}
	abandoned := slices.Contains(filter.States, relay.StateSending) || slices.Contains(filter.States, relay.StateAbandoned) ||
		len(filter.States) == 0 && (a.anyAbandoned || len(filter.EventIDs) > 0)
	filter.States = slices.DeleteFunc(slices.Clone(a.states), func(st relay.State) bool {
		return len(filter.States) > 0 && !slices.Contains(filter.States, st)
	})
	if abandoned {
		filter.States = append(filter.States, relay.StateAbandoned)
	}
	rows, err := store.List(ctx, filter)
	if err != nil {
		return 0, fmt.Errorf("look at the events to %s: %w", a.verb, err)
	}
	if !a.yes {
		what := a.verb + " " + events(int64(len(rows)))
		if loses {
			what = "delete " + events(int64(len(rows))) + whyDeleted
		}
		if err := c.confirm(ctx, what); err != nil {
			return 0, err
		}
	}
	if loses {
		c.logLost(cfg, rows)
	}
	for some := range slices.Chunk(rows, mostNamed) {
		named := relay.Filter{States: filter.States, Limit: len(some)}
		for i := range some {
			named.EventIDs = append(named.EventIDs, some[i].ID)
		}
		n, err := a.change(ctx, store, named)
		if done += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

func (a *act) change(ctx context.Context, store relay.Admin, filter relay.Filter) (int64, error) {
	done, _, err := a.do(ctx, store, filter, false)
	if err != nil {
		err = fmt.Errorf("%s events: %w", a.verb, err)
	}
	return done, err
}

// leftAlone explains, of the named events, those that the verb does not take.
func (a *act) leftAlone(ctx context.Context, store relay.Admin, filter relay.Filter) (problems []error, err error) {
	if len(filter.EventIDs) == 0 {
		return nil, nil
	}
	filter.Limit = max(mostChanged, len(filter.EventIDs))
	rows, err := store.List(ctx, relay.Filter{EventIDs: filter.EventIDs, Limit: filter.Limit})
	if err != nil {
		return nil, fmt.Errorf("look at the named events: %w", err)
	}
	meant, err := store.List(ctx, filter)
	if err != nil {
		return nil, fmt.Errorf("look at the named events: %w", err)
	}
	abandoned, err := store.List(ctx, relay.Filter{EventIDs: filter.EventIDs, States: []relay.State{relay.StateAbandoned}, Limit: filter.Limit})
	if err != nil {
		return nil, fmt.Errorf("look at the named events: %w", err)
	}
	for _, id := range filter.EventIDs {
		is := func(r relay.EventRow) bool { return r.ID == id }
		i := slices.IndexFunc(rows, is)
		switch {
		case i < 0:
			problems = append(problems, notInTable(id))
		case !a.eligible(&rows[i]) && !slices.ContainsFunc(abandoned, is):
			problems = append(problems, alone(&rows[i], a.verb+" takes "+a.takes))
		case !slices.ContainsFunc(meant, is):
			problems = append(problems, alone(&rows[i], "the flags beside its name do not mean it"))
		}
	}
	return problems, nil
}

func alone(r *relay.EventRow, fix string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "event " + r.ID, Reason: "is " + shown(r) + " and was left alone", Fix: fix}
}

func notInTable(id string) error {
	fix := "see postrider events list; sent events may have been pruned"
	if _, err := strconv.Atoi(id); err == nil {
		fix = "give the EVENT ID of postrider events list, not the ROW"
	}
	return &relay.SetupError{Kind: relay.SetupNotFound, Thing: "event " + id, Reason: "is not in the table", Fix: fix}
}

// logLost keeps in the log what the table is about to lose.
func (c *cli) logLost(cfg *config.Config, rows []relay.EventRow) {
	log := c.logger(cfg)
	for i := range rows {
		r := &rows[i]
		log.Warn("event is deleted", "event_id", r.ID, "event_type", r.Type, "key", deref(r.Key), "topic", deref(text(r.Topic)))
	}
}

func events(n int64) string {
	if n == 1 {
		return "1 event"
	}
	return fmt.Sprintf("%d events", n)
}

// confirm asks at a terminal; without one the answer must have been given as --yes.
func (c *cli) confirm(ctx context.Context, what string) error {
	if !isTerminal(c.in) {
		return &usageError{thing: what, reason: "there is no terminal to ask at", next: "add --yes, or look first with --dry-run"}
	}
	fmt.Fprint(c.errOut, what+"? [y/N] ")
	answer := make(chan string, 1)
	go func() {
		line, _ := bufio.NewReader(c.in).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case <-ctx.Done():
		c.talk("")
		return context.Cause(ctx)
	case said := <-answer:
		if said != "y" && said != "yes" {
			return &usageError{thing: what, reason: "was not confirmed"}
		}
		return nil
	}
}
