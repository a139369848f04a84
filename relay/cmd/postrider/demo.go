package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/demo"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// demoTime is how long the demo runs where nobody can tell it to stop.
const demoTime = 10 * time.Second

func demoCommand(c *cli) *cobra.Command {
	var o demo.Options
	cmd := &cobra.Command{
		Use:   "demo",
		Short: "Run a self-contained demo that needs no servers",
		Long: "Run an order service on SQLite, the relay, an in-process Kafka on 127.0.0.1 and two consumers with\n" +
			"inboxes. One transaction in eight rolls back after writing its event. All files are temporary.\n\n" +
			"A terminal shows a live view with keys that inject faults; otherwise one line is printed per second.\n" +
			"The printed address signs in to the web console.\n" +
			"At the end, the committed events are compared with the topics and the consumers' tables.\n" +
			"The exit code is 3 if a check fails or delivery times out.",
		Example: "  postrider demo\n" +
			"  postrider demo --for 10s --orders 500 -o json\n" +
			"  postrider demo --for 20s --break-broker --crash-consumers",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error { return c.demo(cmd.Context(), o) },
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.Var(duration.NewValue(&o.For, 0), "for", "run time; no orders are placed in the last fifth\n"+
		"(default: until you quit; 10s without a terminal and without --orders)")
	flags.IntVar(&o.Orders, "orders", 0, fmt.Sprintf("number of orders, including rollbacks; at most %d", demo.MaxOrders))
	flags.Float64Var(&o.Rate, "rate", 0, fmt.Sprintf("orders per second, negative for unlimited (default %d,\n"+
		"or higher if --orders requires it)", demo.DefaultRate))
	flags.BoolVar(&o.BreakBroker, "break-broker", false, "simulate a broker outage during the run")
	flags.BoolVar(&o.CrashConsumers, "crash-consumers", false, "crash the consumers between the database commit and the offset commit")
	flags.BoolVar(&o.Poison, "poison", false, "start with a dead event to repair in the console")
	flags.StringVar(&o.Listen, "listen", "127.0.0.1:0", "address of the web console, or off; port 0 picks a free one")
	return cmd
}

func (c *cli) demo(ctx context.Context, o demo.Options) error {
	format, err := c.outputFormat("table", "json")
	if err != nil {
		return err
	}
	if err := checkDemo(o); err != nil {
		return err
	}
	if _, err := strconv.Atoi(o.Listen); err == nil {
		o.Listen = "127.0.0.1:" + o.Listen
	}
	if executable, err := os.Executable(); err == nil {
		o.Program = startedAs(executable, os.Args[0])
	}
	c.stopper.allow(2 * changeGrace) // it delivers what is left, then checks the result
	summary, err := c.runDemo(ctx, o, format)
	if err != nil {
		return because(ctx, err)
	}
	if err := c.print(summary, func(t *table) { demoTable(t, summary) }); err != nil {
		return err
	}
	if placed := summary.OrdersCommitted + summary.OrdersRolledBack; placed < o.Orders {
		c.talk("%d of %d orders were placed before the end", placed, o.Orders)
	}
	return demoVerdict(ctx, summary)
}

// startedAs is how the program is started once more: go run leaves its binary in the build's cache.
func startedAs(executable, arg0 string) string {
	if strings.Contains(executable, "go-build") {
		return "go run ./relay/cmd/postrider"
	}
	return shellquote.Word(filepath.ToSlash(arg0)) // A backslash would need quotes, which Windows' shells read differently.
}

// demoVerdict turns what became of the events into the command's end.
func demoVerdict(ctx context.Context, s demo.Summary) error {
	var limit *timeoutError
	switch {
	case s.Undelivered != "":
		return withCode(exitFindings, errors.New(s.Undelivered))
	case s.Broken():
		return withCode(exitFindings, errors.New("a check failed; see the summary"))
	case errors.As(context.Cause(ctx), &limit):
		return limit
	}
	return nil
}

func checkDemo(o demo.Options) error {
	switch {
	case o.For < 0:
		return diagnosis.Usage.New("--for", "cannot be negative").Say("use a duration such as 10s")
	case o.Orders < 0 || o.Orders > demo.MaxOrders:
		return diagnosis.Usage.New("--orders", "out of range").Say(fmt.Sprintf("use 1 to %d", demo.MaxOrders))
	}
	return nil
}

// runDemo chooses the view: the live one needs a terminal on both sides.
func (c *cli) runDemo(ctx context.Context, o demo.Options, format string) (demo.Summary, error) {
	// A closed pipe would kill the process before its folder is removed; now the line that cannot be written
	// ends the demo. The signal itself says nothing: it also comes for connections that the broker has closed.
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	in, keys := c.in.(*os.File)
	out, drawn := c.out.(*os.File)
	if format != "json" && keys && drawn && os.Getenv("TERM") != "dumb" &&
		term.IsTerminal(int(in.Fd())) && term.IsTerminal(int(out.Fd())) {
		o.Linger = true
		return demo.Run(ctx, o, demo.NewScreen(in, out, colors(out)))
	}
	if o.For == 0 && o.Orders == 0 {
		o.For = demoTime
	}
	lines := c.out
	if format == "json" {
		lines = c.errOut
	}
	o.Logger = slog.New(slog.NewTextHandler(c.errOut, &slog.HandlerOptions{Level: slog.LevelWarn}))
	return demo.Run(ctx, o, &demo.Lines{Out: lines})
}

func demoTable(t *table, s demo.Summary) {
	t.row("orders", fmt.Sprintf("%d committed, %d rolled back", s.OrdersCommitted, s.OrdersRolledBack))
	t.row("events", fmt.Sprintf("%d committed, %d delivered, %d rolled back", s.EventsCommitted, s.EventsDelivered, s.EventsRolledBack))
	t.row("missing", s.Missing)
	t.row("phantom", s.Phantom)
	t.row("duplicated", s.Doubled)
	t.row("applied twice", fmt.Sprintf("%d (%d duplicates skipped by the inboxes)", s.AppliedTwice, s.DuplicatesSkipped))
	t.row("out of order", s.OutOfOrder)
	t.row("altered", s.Altered)
	t.row("not applied", s.NotApplied)
	t.row("in the table", fmt.Sprintf("%d waiting, %d dead", s.Waiting, s.Dead))
	t.row("latency", fmt.Sprintf("p50 %s, p99 %s, max %s from COMMIT to readable",
		milliseconds(s.Latency.P50), milliseconds(s.Latency.P99), milliseconds(s.Latency.Max)))
	t.row("first event", fmt.Sprintf("delivered %.0f ms after startup", s.FirstEventMS))
	verdict := "all checks passed"
	if s.Broken() {
		verdict = "FAILED"
	}
	t.row("result", verdict)
}

// milliseconds keeps a tenth of small numbers.
func milliseconds(n float64) string {
	if n < 100 {
		return fmt.Sprintf("%.1f ms", n)
	}
	return fmt.Sprintf("%.0f ms", n)
}
