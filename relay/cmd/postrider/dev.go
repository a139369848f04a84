package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/dev"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

func devCommand(c *cli) *cobra.Command {
	var o dev.Options
	var yes bool
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Publish your own events, with no servers to install",
		Long: "Run the relay, the web console and an embedded Kafka broker, for development only. The tables are created in\n" +
			"a SQLite file, or in the database of --database-url. Topics are created on first use.\n\n" +
			"Events that it publishes are marked as sent, so it asks before it uses a table that may be a real outbox.\n" +
			"From -c and --set it takes only what shapes the records. Of the POSTRIDER_ variables, it reads only the\n" +
			"database's password and the log settings.\n\n" +
			"The data stays in --dir; delete that to start afresh. Give its postrider.yaml to other commands with -c.",
		Example: "  postrider dev\n" +
			"  postrider dev --database-url postgres://localhost/shop_dev -c postrider.yaml\n" +
			"  postrider dev --no-relay",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := c.checkDev(cmd, o.NoRelay); err != nil {
				return err
			}
			return c.dev(cmd.Context(), o, yes)
		},
	}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.StringVar(&o.Dir, "dir", ".postrider", "directory for the broker's data, the SQLite file and the configuration")
	flags.StringVar(&o.KafkaListen, "kafka-listen", dev.DefaultKafkaListen, "loopback address of the broker")
	flags.StringVar(&o.Listen, "listen", "", "loopback address of the web console, or off (default "+dev.DefaultListen+", or else a free port)")
	flags.BoolVar(&o.NoRelay, "no-relay", false, "run only the broker, for a service that embeds its relay or for postrider run")
	flags.BoolVar(&yes, "yes", false, yesUsage+", unless a real relay is known to have published from the table")
	return cmd
}

// checkDev refuses the flags that would have no effect, since whoever typed one expects another server to be used.
func (c *cli) checkDev(cmd *cobra.Command, noRelay bool) error {
	for _, name := range []string{"config", "set", "database-url", "listen"} {
		if noRelay && cmd.Flags().Changed(name) {
			return diagnosis.Usage.New("--"+name, "does not apply to --no-relay, which runs only the broker").Say("omit one of them")
		}
	}
	for _, entry := range c.config.set {
		if strings.HasPrefix(entry, "database") {
			return diagnosis.Usage.New("--set", "cannot choose the database of postrider dev").Say("use --database-url")
		}
	}
	switch {
	case c.config.bootstrapServers != "":
		return diagnosis.Usage.New("--bootstrap-servers", "postrider dev publishes only to its own broker").Say("to choose its port, use --kafka-listen")
	case c.outbox.name != "":
		return diagnosis.Usage.New("--outbox", "postrider dev does not take an outboxes list").Say("pass a file with the settings of one outbox")
	}
	return nil
}

func (c *cli) dev(ctx context.Context, o dev.Options, yes bool) error {
	format, err := c.outputFormat("table", "json")
	if err != nil {
		return err
	}
	o.DatabaseURL, c.config.databaseURL = c.config.databaseURL, ""
	if o.Source, err = c.configOptions(); err != nil {
		return err
	}
	if o.Source.File != c.config.file && !o.NoRelay {
		c.talk("postrider: dev ignores POSTRIDER_CONFIG; to use that file's mapping, routes and field rules, pass it with -c")
	}
	o.Source.File = c.config.file
	// The commands that errors suggest must not carry the user's file, which may be production's.
	c.config = configFlags{file: filepath.ToSlash(filepath.Join(o.Dir, dev.ConfigFile))}

	b, lines := buildInfo(), c.out
	o.Version, o.Revision, o.Logger, o.CreateTables, o.Ready = b.Version, b.Revision, c.logger, c.createDevTables, c.printDevScreen
	if format == "json" {
		o.Ready, lines = c.printDevJSON, c.errOut
	}
	o.Notice = func(text string) { c.talk("postrider: %s", printable(text)) }
	o.Print = func(line string) { fmt.Fprintln(lines, printable(line)) }
	o.Warn = func(line string) { c.talk("%s", printable(line)) }
	o.Confirm = func(ctx context.Context, found dev.Findings) error { return c.confirmDev(ctx, found, yes) }
	o.Invocation = c.invocation()
	c.stopper.allow(changeGrace)
	return because(ctx, dev.Run(ctx, o))
}

// createDevTables adds only the audit table beside a mapped table. The relay creates a companion if it needs one.
func (c *cli) createDevTables(ctx context.Context, loaded *config.Loaded) error {
	db, d, err := connectDatabase(ctx, loaded, store.CreateFile)
	if err != nil {
		return err
	}
	defer db.Close()
	if !loaded.Table().Own {
		if _, err := (schema.Layout{OutboxTable: loaded.Outbox.Table}).ApplyAudit(ctx, db, d); err != nil {
			c.advise(noAuditTable(err))
		}
		return nil
	}
	plan, err := c.auditedPlan(loaded, d, layoutFlags{}, nil)
	if err != nil {
		return err
	}
	if _, err := plan.Apply(ctx, db, d); err != nil {
		return schemaError(err)
	}
	return nil
}
