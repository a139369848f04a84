package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

// spanning gives a command --all-outboxes.
func (c *cli) spanning(cmd *cobra.Command) *cobra.Command {
	all := cmd.Flags().Bool("all-outboxes", false, "run the command for each outbox of the configuration in turn")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !*all:
			return run(cmd, args)
		case c.outbox.name != "":
			return diagnosis.Usage.New("--all-outboxes", "conflicts with --outbox").Say("remove one of them")
		}
		for _, flag := range []string{"to-topic", "after"} { // one would mix tenants' events, the other skip them
			if cmd.Flags().Changed(flag) {
				return diagnosis.Usage.New("--"+flag, "applies to one outbox").Say("use --outbox NAME instead of --all-outboxes")
			}
		}
		return c.inTurn(cmd.Context(), false, func() error { return run(cmd, args) })
	}
	return cmd
}

// outboxResult is what a command printed for one outbox.
type outboxResult struct {
	Name   string          `json:"name"`
	Result json.RawMessage `json:"result"`
	Error  *string         `json:"error"`
}

// inTurn runs a command for each outbox, and goes on after an error. Without an outboxes list it only runs it.
func (c *cli) inTurn(ctx context.Context, withEmpty bool, run func() error) error {
	loaded, err := c.loadAll(needDatabase)
	if err != nil {
		return err
	}
	if c.outbox.current = loaded; len(loaded.Outboxes()) == 0 {
		return run()
	}
	outboxes, problems := c.listOutboxes(ctx, loaded, withEmpty)
	out, errs, results := c.out, slices.Clone(problems), []outboxResult{}
	var failed, absent outboxErrors
	found := false
	for _, o := range outboxes {
		name := o.Outbox.Name
		if ctx.Err() != nil {
			errs = append(errs, fmt.Errorf("stopped before outbox %s: %w", name, context.Cause(ctx)))
			break
		}
		var printed bytes.Buffer
		if c.outbox.current, c.outbox.visiting = o.Loaded, name; c.format == "json" {
			c.out, c.outbox.heading = &printed, name+": "
		} else {
			fmt.Fprintf(out, "== %s\n", name)
		}
		err := run()
		results = append(results, outboxResult{name, printed.Bytes(), c.errorText(err)})
		c.out, c.outbox.heading, c.outbox.visiting = out, "", ""
		if errors.Is(err, ops.ErrNoSuchEvent) { // matters only if no outbox has it
			absent.add(name, err)
		} else {
			found = found || c.errorText(err) == nil
			failed.add(name, err)
		}
	}
	if errs = append(errs, failed.list()...); !found {
		errs = append(errs, absent.list()...)
	}
	if c.format == "json" {
		errs = append(errs, printJSON(out, map[string]any{"outboxes": results, "problems": c.messages(problems)}))
	}
	return c.finish(errs)
}

func (c *cli) errorText(err error) *string {
	var coded *codeError
	if err == nil || errors.As(err, &coded) && coded.err == nil {
		return nil
	}
	return ops.NullString(c.completed(err))
}

// completed returns an error's message with complete remedies.
func (c *cli) completed(err error) string {
	text := err.Error()
	if setup := diagnosis.As(err); setup != nil {
		completed := *setup
		completed.Fix = diagnosis.Say(c.suggest(setup.Fix))
		text = strings.Replace(text, setup.Error(), completed.Error(), 1)
	}
	return text
}

// inspectAll looks at outboxes side by side. They share a few connections for each database.
func inspectAll[T any](ctx context.Context, c *cli, outboxes []roster.Outbox, atOnce int, inspect func(context.Context, *store.Target) T) []T {
	shared := &share.Set{Connections: 4}
	results := make([]T, len(outboxes))
	var all errgroup.Group
	all.SetLimit(atOnce)
	for i, o := range outboxes {
		all.Go(func() error { results[i] = inspect(ctx, c.target(&o.Config).Sharing(shared)); return nil })
	}
	_ = all.Wait()
	return results
}
