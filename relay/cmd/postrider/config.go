package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/adopt/infer"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/config/starter"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/store"
)

func configCommand(c *cli) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "config",
		Short: "Create, validate and print the configuration",
		Long: "Settings come from a YAML file (-c), POSTRIDER_ environment variables and flags.\n" +
			"Flags override variables, which override the file. To read a secret from a file, add\n" +
			"_FILE to its variable, as in POSTRIDER_DATABASE_URL_FILE.",
		Example: "  postrider config init postrider.yaml\n  postrider config validate -c postrider.yaml\n  postrider config print -c postrider.yaml --origin",
	}
	cmd.AddCommand(configPrint(c), configValidate(c), configInit(c))
	return cmd
}

func configPrint(c *cli) *cobra.Command {
	var origin bool
	cmd := &cobra.Command{
		Use:   "print",
		Short: "Print the effective configuration with secrets redacted",
		Long: "Prints every key with its effective value, including presets and defaults. In YAML, a key that\n" +
			"must stay unset to keep its meaning is a comment. For an outbox of a list (--outbox), YAML has\n" +
			"the lane count of its control topic, if Kafka answers within 5 seconds.\n" +
			"Output formats (-o): yaml (default), json and table.",
		Example: "  postrider config print -c postrider.yaml\n  POSTRIDER_RELAY_BATCH=500 postrider config print --origin -o table",
		Args:    args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			format, err := c.outputFormat("yaml", "json", "table")
			if err != nil {
				return err
			}
			loaded, err := c.loadAll()
			if err != nil {
				return err
			}
			if format == "yaml" && c.outbox.name != "" && len(c.outbox.shared.Load().Outboxes()) > 0 {
				// A list adopts any lane count, but the printed file runs alone and may have to state it.
				if adopted := store.WithLanes(cmd.Context(), c.target(&loaded.Config)); adopted.Relay.Lanes != loaded.Relay.Lanes {
					loaded.Config, loaded.Origins["relay.lanes"] = adopted.Config, config.Origin{Source: "control topic"}
				}
			}
			return printConfig(c.out, loaded, format, origin)
		},
	}
	cmd.Flags().BoolVar(&origin, "origin", false, "show where each value came from")
	return cmd
}

func printConfig(w io.Writer, loaded *config.Loaded, format string, origin bool) error {
	switch format {
	case "json":
		if !origin {
			return printJSON(w, loaded.JSON())
		}
		origins := map[string]string{}
		for _, e := range loaded.Entries() {
			origins[e.Key] = e.Origin.String()
		}
		return printJSON(w, map[string]any{"config": loaded.JSON(), "origins": origins})
	case "table":
		t := newTable(w)
		header := []string{"KEY", "VALUE"}
		if origin {
			header = append(header, "ORIGIN")
		}
		t.header(header...)
		for _, e := range loaded.Entries() {
			cells := []any{e.Key, e.Value}
			if origin {
				cells = append(cells, e.Origin)
			}
			t.row(cells...)
		}
		return t.flush()
	default:
		_, err := io.WriteString(w, loaded.YAML(origin))
		return err
	}
}

// finding is one problem as `config validate -o json` shows it.
type finding struct {
	Where  string `json:"where,omitempty"`
	Key    string `json:"key,omitempty"`
	Reason string `json:"reason"`
	Next   string `json:"next,omitempty"`
}

func configValidate(c *cli) *cobra.Command {
	return &cobra.Command{
		Use:   "validate",
		Short: "Check the configuration that `run` would use",
		Long: "Checks the file, variables and flags without connecting to anything and reports problems\n" +
			"with their locations. Exits with code 3 if it finds any.",
		Example: "  postrider config validate -c postrider.yaml\n  postrider config validate -c postrider.yaml -o json",
		Args:    args(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			loaded, err := c.loadAll(needDatabase, needKafka)
			var problems config.Problems
			if err != nil && !errors.As(err, &problems) {
				return err
			}
			if loaded != nil {
				problems = c.fileProblems(loaded)
			}
			return c.printFindings(problems)
		},
	}
}

// fileProblems checks the files that a configuration refers to. What several outboxes share is reported once.
func (c *cli) fileProblems(loaded *config.Loaded) config.Problems {
	outboxes, told := roster.Settings(loaded), map[string]bool{}
	for _, l := range outboxes {
		for _, notice := range append(kafkaNotices(l), format.CatalogNotices(&l.Config)...) {
			if !told[notice] {
				told[notice] = true
				c.talk("postrider: %s", notice)
			}
		}
	}
	return slices.Concat(format.FileProblems(outboxes), access.Problems(loaded), roster.CollidingIDs(loaded), roster.UnchosenListeners(outboxes))
}

func (c *cli) printFindings(problems config.Problems) error {
	findings := make([]finding, len(problems))
	for i, p := range problems {
		findings[i] = finding{Where: p.Where.String(), Key: p.Thing, Reason: p.Reason, Next: p.Fix.String()}
	}
	result := map[string]any{"valid": len(findings) == 0, "problems": findings}
	err := c.print(result, func(t *table) {
		for _, p := range problems {
			t.row(p.Error())
		}
	})
	switch {
	case err != nil:
		return err
	case len(findings) == 0:
		c.talk("the configuration is valid")
		return nil
	default:
		return withCode(exitFindings, nil)
	}
}

func configInit(c *cli) *cobra.Command {
	var preset, tableName string
	var annotated bool
	var connector connectorFlags
	var answers infer.Answers
	cmd := &cobra.Command{
		Use:   "init [FILE]",
		Short: "Generate a configuration file",
		Long: "Writes a short file with the keys to set first. --annotated lists every key with its default.\n" +
			"Writes to stdout if FILE is omitted or -. Never overwrites an existing file.\n\n" +
			"With --from-table, inspects that table at database.url and writes its mapping, with the evidence\n" +
			"for each value and the numbers of pending and sent rows. If the table is ambiguous, it writes\n" +
			"nothing and names the flags that decide. Keys that you set are copied, except secrets.",
		Example: "  postrider config init postrider.yaml\n  postrider config init postrider.yaml --preset article-mysql\n  postrider config init postrider.yaml --from-debezium connector.json\n" +
			"  postrider config init postrider.yaml --from-table outbox --database-url postgres://relay@db/shop --set topic=orders",
		Args: args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, files []string) error {
			text, err := config.Template(preset)
			if err != nil {
				return diagnosis.Usage.New("--preset", err.Error())
			}
			if annotated && (cmd.Flags().Changed("from-table") || cmd.Flags().Changed("from-debezium")) {
				return diagnosis.Usage.New("--annotated", "conflicts with --from-table and --from-debezium").Say("remove --annotated")
			}
			if cmd.Flags().Changed("from-table") {
				return c.initFromTable(cmd, tableName, answers, files)
			}
			if answers.ConfirmPending || answers.IgnoreColumns != nil {
				return diagnosis.Usage.New("--confirm-pending and --ignore-column", "apply only to --from-table").Say("add --from-table NAME, or remove them")
			}
			if cmd.Flags().Changed("from-debezium") {
				if cmd.Flags().Changed("preset") && preset != "debezium" {
					return diagnosis.Usage.New("--preset", "conflicts with --from-debezium").Say("remove one of them")
				}
				if text, err = c.fromDebezium(connector); err != nil {
					return err
				}
			} else if connector != (connectorFlags{}) {
				return diagnosis.Usage.New("--connect-worker, --connector-name and --connector-table", "apply only to --from-debezium").Say("add --from-debezium FILE, or remove them")
			} else if !annotated {
				if text, err = starter.File(text); err != nil {
					return err
				}
			}
			for _, name := range []string{"database-url", "bootstrap-servers", "set"} {
				if cmd.Flags().Changed(name) && (name != "bootstrap-servers" || connector.file == "") {
					c.talk("postrider: warning: --%s is copied only with --from-table; set it in the file", name)
				}
			}
			if len(files) == 0 || files[0] == "-" {
				_, err = io.WriteString(c.out, text)
				return err
			}
			if err := writeNew(files[0], text); err != nil {
				return err
			}
			next := "set database.url, kafka and outbox.name in it, then postrider config validate"
			if connector.file != "" {
				next = "resolve the notes at its top, then postrider compare"
				if strings.Contains(text, "\noutboxes:") {
					next += " --outbox NAME"
				}
			}
			c.talk("wrote %s; next: %s -c %s", files[0], next, shellquote.Word(files[0]))
			return nil
		},
	}
	cmd.Flags().StringVar(&preset, "preset", config.DefaultPreset, "table layout to start from")
	cmd.Flags().BoolVar(&annotated, "annotated", false, "list every key with its description and default")
	connector.add(cmd)
	cmd.Flags().StringVar(&tableName, "from-table", "", "infer the mapping from this live table (NAME or SCHEMA.NAME)")
	answerFlags(cmd, &answers)
	_ = cmd.RegisterFlagCompletionFunc("preset", cobra.FixedCompletions(config.Presets(), cobra.ShellCompDirectiveNoFileComp))
	return cmd
}

// writeNew writes a file that does not exist yet. It may come to hold secrets, so it is the owner's.
func writeNew(name, text string) error {
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	switch {
	case errors.Is(err, os.ErrExist):
		return diagnosis.Conflict.New(name, "already exists").Say("choose another name")
	case errors.Is(err, os.ErrPermission):
		return diagnosis.Permission.New(name, "permission denied").Say("choose another path")
	case errors.Is(err, os.ErrNotExist):
		return diagnosis.NotFound.New(name, "its directory does not exist").Say("create it, or choose another path")
	case err != nil:
		return fmt.Errorf("write %s: %w", name, err)
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}
