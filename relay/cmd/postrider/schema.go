package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/schema"
)

func schemaCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "schema",
		Short: "Print, apply or check the database schema",
		Example: "  postrider schema print --dialect postgres | psql shop\n  postrider schema apply -c postrider.yaml\n" +
			"  postrider schema status --database-url postgres://app@localhost:5432/shop",
	}
	cmd.AddCommand(schemaPrint(c), c.forEveryOutbox(schemaApply(c)), c.forEveryOutbox(schemaStatus(c)))
	return cmd
}

// forEveryOutbox runs a schema command for each outbox of a list, including tenants that have no table yet.
func (c *cli) forEveryOutbox(cmd *cobra.Command) *cobra.Command {
	run := cmd.RunE
	cmd.Long += "\nWith an outboxes list, it covers every outbox and every matching schema or database."
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		only, _ := cmd.Flags().GetString("only")
		part, _ := schema.ParsePart(only)
		if c.outbox.topLevel = part == schema.Inbox; part == "" && only != "" && only != string(auditPart) {
			return run(cmd, args) // it reports the flag
		}
		return c.inTurn(cmd.Context(), true, func() error { return run(cmd, args) })
	}
	return cmd
}

// onlyFlag lets a database have one half: a consumer's has no outbox, a service's may have no inbox. The
// function it returns gives the chosen parts, none for both.
func onlyFlag(cmd *cobra.Command) func() ([]schema.Part, error) {
	only := cmd.Flags().String("only", "", "limit to the outbox, inbox or audit tables (default: all)")
	_ = cmd.RegisterFlagCompletionFunc("only",
		cobra.FixedCompletions([]string{string(schema.Outbox), string(schema.Inbox), string(auditPart)}, cobra.ShellCompDirectiveNoFileComp))
	return func() ([]schema.Part, error) {
		if *only == "" {
			return nil, nil
		}
		if *only == string(auditPart) {
			return []schema.Part{auditPart}, nil
		}
		part, err := schema.ParsePart(*only)
		if err != nil {
			return nil, diagnosis.Usage.New("--only", "unknown value").Say("use outbox or inbox\nuse audit for the audit table alone")
		}
		return []schema.Part{part}, nil
	}
}

// layoutFlags are the options of a new outbox table.
type layoutFlags struct {
	payload     string
	partitioned bool
}

func (f *layoutFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.partitioned, "partitioned", false, "partition the outbox table, for retention.mode: partition (not on SQLite)")
	cmd.Flags().StringVar(&f.payload, "payload", "", "payload type of a new table: bytes, json, jsonb or text (default: json on PostgreSQL, otherwise bytes)")
	_ = cmd.RegisterFlagCompletionFunc("payload",
		cobra.FixedCompletions([]string{"bytes", "json", "jsonb", "text"}, cobra.ShellCompDirectiveNoFileComp))
}

// parsePayload reads --payload. It also accepts the databases' names for the types.
func parsePayload(name string, d outbox.Dialect, only []schema.Part) (outbox.ColumnType, error) {
	if name != "" && slices.Contains(only, schema.Inbox) {
		return "", diagnosis.Usage.New("--payload", "the inbox has no payload column").Say("omit --payload or --only")
	}
	payload := outbox.ColumnType(strings.ToLower(strings.TrimSpace(name)))
	switch payload {
	case "bytea", "blob", "longblob", "binary":
		payload = outbox.Bytes
	case "longtext":
		payload = outbox.Text
	}
	if err := (schema.Layout{Payload: payload}).Validate(d); err != nil {
		reason, next := diagnosis.Split(err)
		return "", diagnosis.Usage.New("--payload", reason).Then(next)
	}
	return payload, nil
}

const dialects = "postgres, mysql, mariadb or sqlite"

func schemaPrint(c *cli) *cobra.Command {
	var dialect string
	var flags layoutFlags
	var parts func() ([]schema.Part, error)
	cmd := &cobra.Command{
		Use:   "print",
		Short: "Print the SQL that creates the tables",
		Long:  "Prints the SQL for a database client or migration tool. The dialect comes from\n--dialect or database.url.",
		Example: "  postrider schema print --dialect mysql > V7__postrider.sql\n" +
			"  postrider schema print --dialect postgres --only inbox | psql inventory",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			format, err := c.outputFormat("sql", "json")
			if err != nil {
				return err
			}
			only, err := parts()
			if err != nil {
				return err
			}
			d, layout, err := c.printTarget(dialect, flags, only)
			if err != nil {
				return err
			}
			text, err := layout.Print(cmd.Context(), d, only...)
			if err != nil {
				return err
			}
			if format == "json" {
				return printJSON(c.out, map[string]any{"dialect": d, "version": schema.Latest(d, only...), "sql": text})
			}
			_, err = io.WriteString(c.out, text)
			return err
		},
	}
	dialectFlag(cmd, &dialect)
	flags.register(cmd)
	parts = onlyFlag(cmd)
	return cmd
}

func dialectFlag(cmd *cobra.Command, dialect *string) {
	cmd.Flags().StringVar(dialect, "dialect", "", dialects+" (default: from database.url)")
	_ = cmd.RegisterFlagCompletionFunc("dialect",
		cobra.FixedCompletions([]string{"postgres", "mysql", "mariadb", "sqlite"}, cobra.ShellCompDirectiveNoFileComp))
}

// printTarget returns the named dialect, or that of the configured database, and the configured layout.
func (c *cli) printTarget(name string, flags layoutFlags, only []schema.Part) (d outbox.Dialect, layout auditedPlan, err error) {
	var loaded *config.Loaded
	if name == "" {
		if loaded, err = c.load(needDatabase); err == nil {
			d, err = urlDialect(loaded)
		}
	} else if d, err = parseDialect(name); err == nil {
		loaded, err = c.loadOffline()
	}
	if err == nil {
		layout, err = c.auditedPlan(loaded, d, flags, only)
	}
	return d, layout, err
}

// schemaLayout returns where outbox.table puts the outbox.
func (c *cli) schemaLayout(loaded *config.Loaded, d outbox.Dialect, flags layoutFlags, only []schema.Part) (schema.Layout, error) {
	if flags.partitioned && slices.Contains(only, schema.Inbox) {
		return schema.Layout{}, diagnosis.Usage.New("--partitioned", "a partitioned inbox could not detect duplicates").Say("omit --partitioned or --only")
	}
	if err := (schema.Layout{Partitioned: flags.partitioned}).Validate(d); err != nil {
		reason, next := diagnosis.Split(err)
		return schema.Layout{}, diagnosis.Usage.New("--partitioned", reason).Then(next)
	}
	payloadType, err := parsePayload(flags.payload, d, only)
	if err != nil || slices.Contains(only, schema.Inbox) {
		return schema.Layout{}, err
	}
	layout := schema.Layout{OutboxTable: loaded.Outbox.Table, Payload: payloadType, Partitioned: flags.partitioned}
	if err := layout.Validate(d); err != nil {
		return layout, diagnosis.Usage.New("outbox.table", err.Error()).Say("choose another name")
	}
	return layout, nil
}

// schemaTarget connects to the database and returns the configured layout.
func (c *cli) schemaTarget(ctx context.Context, create bool, flags layoutFlags, only []schema.Part) (db *sql.DB, d outbox.Dialect, layout auditedPlan, err error) {
	loaded, err := c.load(needDatabase)
	if err == nil {
		d, err = urlDialect(loaded)
	}
	if err == nil {
		layout, err = c.auditedPlan(loaded, d, flags, only)
	}
	if err == nil {
		db, d, err = connectDatabase(ctx, loaded, create)
	}
	return db, d, layout, err
}

func parseDialect(name string) (outbox.Dialect, error) {
	d, err := outbox.ParseDialect(name)
	if err != nil {
		return "", diagnosis.Usage.New("--dialect", "unknown dialect").Say("use " + dialects)
	}
	return d, nil
}

func urlDialect(cfg *config.Loaded) (outbox.Dialect, error) {
	scheme, _, _ := strings.Cut(cfg.DatabaseURL(), ":")
	return parseDialect(strings.Replace(scheme, "postgresql", "postgres", 1))
}

func schemaApply(c *cli) *cobra.Command {
	var flags layoutFlags
	var parts func() ([]schema.Part, error)
	cmd := &cobra.Command{
		Use:   "apply",
		Short: "Create or upgrade the tables",
		Long: "Creates missing tables in database.url and applies pending migrations. It is safe to run\n" +
			"repeatedly or concurrently. It never changes the payload type of an existing table,\n" +
			"and gives a new tenant on PostgreSQL the type of the others.",
		Example: "  postrider schema apply -c postrider.yaml\n  postrider schema apply -c postrider.yaml --payload bytes\n" +
			"  postrider schema apply --database-url sqlite:inventory.db --only inbox",
		Args: args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			only, err := parts()
			if err != nil {
				return err
			}
			db, d, layout, err := c.schemaTarget(cmd.Context(), store.CreateFile, flags, only)
			if err != nil {
				return err
			}
			defer db.Close()
			applied, err := layout.Apply(cmd.Context(), db, d, only...)
			if err != nil {
				return because(cmd.Context(), schemaError(err))
			}
			if len(applied) == 0 {
				c.talk("the tables are up to date")
			}
			if layout.Partitioned && len(applied) > 0 {
				c.talk("a partitioned outbox does not reject every repeated event id; see docs/relay/partitions.md#event-id-uniqueness")
			}
			result := map[string]any{"dialect": d, "version": schema.Latest(d, only...), "applied": append([]string{}, applied...)}
			return c.print(result, func(t *table) {
				for _, name := range applied {
					t.row("applied", name)
				}
			})
		},
	}
	parts = onlyFlag(cmd)
	flags.register(cmd)
	return cmd
}

func schemaStatus(c *cli) *cobra.Command {
	var parts func() ([]schema.Part, error)
	cmd := &cobra.Command{
		Use:     "status",
		Short:   "Check whether the tables are up to date",
		Long:    "Shows the installed schema version and any missing tables or columns, without changing them.\nExits with code 3 if the schema is incomplete.",
		Example: "  postrider schema status -c postrider.yaml\n  postrider schema status --database-url mysql://app@localhost:3306/shop -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			only, err := parts()
			if err != nil {
				return err
			}
			db, d, layout, err := c.schemaTarget(cmd.Context(), store.ExistingFile, layoutFlags{}, only)
			if err != nil {
				return err
			}
			defer db.Close()
			state, err := layout.Status(cmd.Context(), db, d, only...)
			if err != nil {
				return because(cmd.Context(), schemaError(err))
			}
			err = c.print(state, func(t *table) {
				t.row("installed", state.Installed)
				t.row("latest", state.Latest)
				for _, name := range state.Missing {
					t.row("missing", name)
				}
			})
			if err != nil || state.Complete() {
				return err
			}
			apply := diagnosis.Run("postrider schema apply")
			for _, part := range only {
				apply[0].Text += " --only " + string(part)
			}
			c.advise(diagnosis.Say("the schema is incomplete; next: ").Then(apply))
			if d == outbox.MySQL || d == outbox.MariaDB {
				c.talk("tables on which this user has no privilege also show as missing; if so, check as their owner")
			}
			return withCode(exitFindings, nil)
		},
	}
	parts = onlyFlag(cmd)
	return cmd
}

// database connects to database.url for the verbs that work on tables rather than events.
func (c *cli) database(ctx context.Context, create bool) (*sql.DB, outbox.Dialect, error) {
	loaded, err := c.load(needDatabase)
	if err != nil {
		return nil, "", err
	}
	return connectDatabase(ctx, loaded, create)
}

func connectDatabase(ctx context.Context, loaded *config.Loaded, create bool) (*sql.DB, outbox.Dialect, error) {
	d, err := urlDialect(loaded)
	if err != nil {
		return nil, "", err
	}
	db, err := store.OpenDatabase(ctx, loaded.StoreURL(), create)
	if err == nil && (d == outbox.MySQL || d == outbox.MariaDB) {
		d, err = serverDialect(ctx, db)
	}
	return db, d, because(ctx, err)
}

// serverDialect tells MySQL and MariaDB apart: the URL of either may name the other, as run takes it.
func serverDialect(ctx context.Context, db *sql.DB) (outbox.Dialect, error) {
	var version string
	if err := db.QueryRowContext(ctx, "SELECT VERSION()").Scan(&version); err != nil {
		_ = db.Close()
		return "", fmt.Errorf("database: read server version: %w", err)
	}
	if strings.Contains(version, "MariaDB") {
		return outbox.MariaDB, nil
	}
	return outbox.MySQL, nil
}

// schemaError gives the library's errors their exit codes.
func schemaError(err error) error {
	var right *schema.PermissionError
	var conflict *schema.ConflictError
	var incomplete *schema.IncompleteError
	var payload *schema.PayloadError
	setup := func(kind diagnosis.Kind, cause error) *diagnosis.Diagnosis {
		reason, fix, _ := strings.Cut(cause.Error(), "\n")
		return kind.New("schema", reason).Wrap(cause).Then(advice.Parse(fix)) // The library's public errors have no steps.
	}
	switch {
	case diagnosis.As(err) != nil:
		return err
	case errors.As(err, &right):
		denied := setup(diagnosis.Permission, right)
		if right.User != "" { // SQLite has no users.
			denied.Fix = diagnosis.Say("to connect as another user, add --set database.user=NAME and set POSTRIDER_DATABASE_PASSWORD")
		}
		return denied
	case errors.As(err, &conflict):
		return setup(diagnosis.Conflict, conflict)
	case errors.As(err, &incomplete):
		return setup(diagnosis.Conflict, incomplete)
	case errors.As(err, &payload):
		return setup(diagnosis.Conflict, payload)
	case errors.Is(err, schema.ErrNotPartitioned):
		return setup(diagnosis.Conflict, errors.Unwrap(err))
	default:
		return fmt.Errorf("database: %s", strings.Join(strings.Fields(err.Error()), " "))
	}
}
