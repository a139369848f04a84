package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops/roster"
)

// selection is which outboxes of an outboxes list a command works on.
type selection struct {
	name     string                        // --outbox
	topLevel bool                          // without a name, the command uses the top-level settings
	effect   effect                        // of the command
	ctx      context.Context               // the command's, for discovery
	shared   atomic.Pointer[config.Loaded] // The whole configuration, which the handler of signals reads too.
	current  *config.Loaded                // while a command visits one outbox after another
	visiting string                        // the name of that outbox, if it is one of a list
	heading  string                        // begins the messages about that outbox, if the output does not name it

	abandoned diagnosis.List // the slots of dropped tenants, found by listOutboxes
	roster    *roster.Roster // as peersOf first saw it
}

// forConsumers makes a command and those below it use the top-level settings, unless --outbox is given.
func (c *cli) forConsumers(cmd *cobra.Command) *cobra.Command {
	cmd.PersistentPreRunE = func(sub *cobra.Command, args []string) error {
		c.outbox.topLevel = true
		return sub.Root().PersistentPreRunE(sub, args)
	}
	return cmd
}

// loadOutboxes reads the configuration and applies --outbox. It returns either one outbox or a whole list.
func (c *cli) loadOutboxes(options config.Options) (*config.Loaded, error) {
	name := c.outbox.name
	if c.outbox.topLevel && name == "" {
		options.Flags = append(options.Flags, config.Flag{Name: "--set outboxes", Key: "outboxes", Value: "[]"})
	}
	required := options.Require
	if name != "" && options.File != "" { // Other entries may rely on a flag that the chosen one would refuse.
		options.Require = nil
	}
	loaded, err := c.loadFile(options)
	if err != nil {
		return nil, err
	}
	c.outbox.shared.Store(loaded)
	if name == "" {
		return loaded, c.checkListOverrides(loaded)
	}
	if len(loaded.Outboxes()) == 0 {
		if name != loaded.Outbox.Name {
			return nil, c.unknownOutbox([]string{loaded.Outbox.Name})
		}
		return loaded, roster.Require(loaded, "with --set KEY=…", required...)
	}
	list := roster.New(&loaded.Config)
	var names []string
	var problems []error
	for _, discover := range []bool{false, true} { // a listed outbox needs no connection
		if discover {
			list.Discover(c.outbox.ctx)
		}
		var outboxes []roster.Outbox
		outboxes, problems = list.List(true)
		names = outboxNames(outboxes)
		if i := slices.Index(names, name); i >= 0 {
			for _, refused := range outboxes[i].Rivals {
				c.talk("warning: %s", printable(refused.Error()))
			}
			return outboxes[i].Loaded, cmp.Or(roster.Require(outboxes[i].Loaded, "with --set KEY=…", required...), c.checkOverrides(loaded, outboxes[i].Loaded))
		}
	}
	for _, entry := range loaded.Outboxes() {
		if err := roster.Require(entry.Loaded, "with --set KEY=…", required...); err != nil { // It may have kept the outbox from being discovered.
			return nil, err
		}
	}
	return nil, because(c.outbox.ctx, errors.Join(append(problems, c.unknownOutbox(names))...))
}

func outboxNames(outboxes []roster.Outbox) []string {
	names := make([]string, len(outboxes))
	for i, o := range outboxes {
		names[i] = o.Outbox.Name
	}
	return names
}

// unknownOutbox suggests no similar name, which is likely to be another tenant's.
func (c *cli) unknownOutbox(known []string) error {
	c.outbox.name = "" // the suggested command must not repeat it
	fix := diagnosis.Say("list them with ").Run("postrider status")
	if len(known) > 0 && len(known) <= 10 {
		fix = diagnosis.Say("it has: " + strings.Join(known, ", "))
	}
	return diagnosis.NotFound.New("--outbox", "the configuration has no outbox of that name").
		Then(fix.Say("\nfor a tenant, check the discover pattern and discover.except"))
}

// onlyOutbox refuses to choose for the user. What a pattern matches today is no choice either.
func onlyOutbox(loaded *config.Loaded) (*config.Loaded, error) {
	switch entries := loaded.Outboxes(); {
	case len(entries) == 0:
		return loaded, nil
	case len(entries) == 1 && entries[0].Discover == config.Discover{}:
		return entries[0].Loaded, nil
	}
	return nil, diagnosis.Usage.New("--outbox", "is required, because the configuration has several outboxes").
		Say("add --outbox NAME; ").Run("postrider status").Say(" lists the names\nor, with events, trace, verify, prune, partitions, topics and inbox backfill, add --all-outboxes")
}

// listOutboxes discovers the outboxes of a list. Tenants without the table are included only if withEmpty is set.
func (c *cli) listOutboxes(ctx context.Context, loaded *config.Loaded, withEmpty bool) ([]roster.Outbox, []error) {
	list := roster.New(&loaded.Config)
	list.Discover(ctx)
	outboxes, problems := list.List(withEmpty)
	if all, _ := list.List(true); len(all) > len(outboxes) {
		c.advise(diagnosis.Say("postrider: " + number(len(all)-len(outboxes), "tenant") + " without the outbox table left out; ").Run("postrider schema status").Say(" lists them"))
	}
	for _, slot := range list.AbandonedSlots(ctx) {
		c.outbox.abandoned = append(c.outbox.abandoned, slot.Problem())
		c.talk("postrider: warning: %s%s", slot.Problem().Reason, indented(slot.Problem().Fix))
	}
	slices.SortFunc(outboxes, func(a, b roster.Outbox) int { return strings.Compare(a.Outbox.Name, b.Outbox.Name) })
	return outboxes, problems
}

// outboxErrors collects errors, and lists the outboxes that have the same one together.
type outboxErrors struct {
	errs  []error
	names [][]string
}

func (o *outboxErrors) add(name string, err error) {
	if err == nil {
		return
	}
	i := slices.IndexFunc(o.errs, func(other error) bool { return other.Error() == err.Error() })
	if i < 0 {
		i, o.errs, o.names = len(o.errs), append(o.errs, err), append(o.names, nil)
	}
	o.names[i] = append(o.names[i], name)
}

func (o *outboxErrors) list() (errs []error) {
	const shown = 5
	for i, err := range o.errs {
		names := strings.Join(o.names[i][:min(shown, len(o.names[i]))], ", ")
		if more := len(o.names[i]) - shown; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		errs = append(errs, &outboxError{o.names[i][0], fmt.Errorf("outbox %s: %w", names, err)})
	}
	return errs
}

// outboxError is an error whose remedies are for one outbox of a list.
type outboxError struct {
	outbox string
	err    error
}

func (e *outboxError) Error() string { return e.err.Error() }
func (e *outboxError) Unwrap() error { return e.err }

// finish prints each error, and ends with the highest of their exit codes.
func (c *cli) finish(errs []error) error {
	code := exitDone
	for _, err := range errs {
		code = max(code, report(c.errOut, err, c.invocation()))
	}
	if code == exitDone {
		return nil
	}
	return withCode(code, nil)
}

// messages returns errors for a JSON document.
func (c *cli) messages(errs []error) []string {
	texts := []string{}
	for _, err := range errs {
		texts = append(texts, c.completed(err))
	}
	return texts
}
