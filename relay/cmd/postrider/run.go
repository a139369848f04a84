package main

import (
	"context"
	"errors"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/tracing"
	"github.com/postrider/postrider/relay/internal/ops/preview"
	relay "github.com/postrider/postrider/relay/internal/run"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/store"
)

func runCommand(c *cli) *cobra.Command {
	var untilDrained, dryRun bool
	var bounds preview.Options
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Relay events from the outbox table to Kafka",
		Long: "Publish committed events to Kafka and mark them as sent, until stopped.\n\n" +
			"If the database or Kafka is unavailable at startup, the relay waits for it. On SIGTERM or SIGINT\n" +
			"it drains in-flight events for up to relay.shutdown_timeout; a second signal exits immediately.\n" +
			"/livez, /readyz and /metrics are served on http.listen.\n\n" +
			"With an outboxes list it runs them all, and restarts one that fails. --outbox runs one alone.\n\n" +
			"--dry-run shows the topic, key, header names and size of pending events, and exits with code 3 if any\n" +
			"would be rejected. It needs only SELECT, changes nothing and does not contact Kafka.",
		Example: "  postrider run -c postrider.yaml\n" +
			"  postrider run --database-url postgres://app@localhost/shop --bootstrap-servers localhost:9092\n" +
			"  postrider run -c postrider.yaml --until-drained --timeout 5m\n" +
			"  postrider run -c postrider.yaml --dry-run",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if dryRun {
				if !cmd.Flags().Changed("scan") {
					bounds.Scan = max(bounds.Scan, bounds.Limit)
				}
				return c.inTurn(cmd.Context(), false, func() error { return c.dryRun(cmd.Context(), bounds) })
			}
			if cmd.Flags().Changed("limit") || cmd.Flags().Changed("scan") {
				return diagnosis.Usage.New("--limit and --scan", "apply only to a preview").Say("add --dry-run")
			}
			loaded, err := c.loadAll(needKafka, needDatabase)
			if err != nil {
				return err
			}
			cfg, b := &loaded.Config, buildInfo()
			tracing.SetGlobalLog(c.logger(cfg))
			err = relay.Run(cmd.Context(), relay.Options{
				Config: cfg, Logger: c.logger(cfg), Invocation: c.invocation(), Version: b.Version, Revision: b.Revision,
				UntilDrained: untilDrained,
				Notify: func(state string) {
					if state == "STOPPING=1" { // the relay is draining, rather than stuck in its startup
						c.stopper.allow(cfg.ShutdownTimeout() + changeGrace)
					}
					notifySystemd(state)
				},
			})
			return because(cmd.Context(), err)
		},
	}
	cmd.Flags().BoolVar(&untilDrained, "until-drained", false, "exit once no events are due or in flight")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "preview the pending events without sending or marking them")
	cmd.Flags().IntVar(&bounds.Limit, "limit", 50, "with --dry-run: maximum number of events to list")
	cmd.Flags().IntVar(&bounds.Scan, "scan", 10_000, "with --dry-run: maximum number of unsent rows to check")
	return cmd
}

// logger writes to stderr in the configured form, with complete remedies.
func (c *cli) logger(cfg *config.Config) *slog.Logger {
	return c.invocation().Logger(slog.New(c.logHandler(cfg)))
}

func (c *cli) logHandler(cfg *config.Config) slog.Handler {
	var level slog.Level
	_ = level.UnmarshalText([]byte(cfg.Log.Level)) // the configuration was checked
	o := &slog.HandlerOptions{Level: level}
	if cfg.Log.Format == "text" || cfg.Log.Format == "auto" && isTerminal(c.errOut) {
		return slog.NewTextHandler(c.errOut, o)
	}
	return slog.NewJSONHandler(c.errOut, o)
}

// lookStore runs f on the configured table, for a command that needs no UPDATE privilege.
func (c *cli) lookStore(ctx context.Context, f func(*store.Target, store.Outbox) error) error {
	return c.onStore(ctx, store.Read, f)
}

func (c *cli) onStore(ctx context.Context, role store.Role, f func(*store.Target, store.Outbox) error) error {
	cfg, err := c.loadConfig()
	if err != nil {
		return err
	}
	return c.onTarget(ctx, cfg, role, f)
}

func (c *cli) onTarget(ctx context.Context, cfg *store.Target, role store.Role, f func(*store.Target, store.Outbox) error) error {
	outbox, err := store.Open(ctx, cfg, role)
	if err != nil {
		return because(ctx, err)
	}
	defer func() { _ = outbox.Close() }()
	if warning := diagnosis.Say(store.WrongMode(ctx, outbox)).Or(store.NotStarted(ctx, outbox)); warning != nil {
		c.advise(diagnosis.Say("warning: ").Then(warning))
	}
	err = f(cfg, outbox)
	if ctx.Err() == nil {
		err = tooSlow(err)
	}
	return because(ctx, err)
}

// tooSlow says what a person can do when the database gave a question up for the time that it took.
func tooSlow(err error) error {
	const canceled, mysqlLimit, mariadbLimit = "57014", 3024, 1969 // a server's limit can end the wait before ours does
	if !errors.Is(err, context.DeadlineExceeded) && db.SQLState(err) != canceled && !db.IsMySQLError(err, mysqlLimit, mariadbLimit) {
		return err
	}
	return &diagnosis.Diagnosis{Thing: "outbox table", Reason: "query timed out", Err: err,
		Fix: diagnosis.Say("check for locks on the table (ALTER TABLE, LOCK TABLE)\non a large table, select by event id or --status FAILED,DEAD, which are indexed")}
}
