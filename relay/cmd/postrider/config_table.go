package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/relay/internal/adopt/infer"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
)

// answerFlags adds the flags that answer those questions of --from-table that no configuration key does.
func answerFlags(cmd *cobra.Command, answers *infer.Answers) {
	cmd.Flags().BoolVar(&answers.ConfirmPending, "confirm-pending", false, "with --from-table: all rows that look pending are to be published, however old")
	cmd.Flags().StringArrayVar(&answers.IgnoreColumns, "ignore-column", nil, "with --from-table: this column says nothing about delivery (repeatable)")
}

// initFromTable writes the configuration inferred from a live table to the file, or to stdout if there is none.
func (c *cli) initFromTable(cmd *cobra.Command, name string, answers infer.Answers, files []string) error {
	format, err := c.outputFormat("table", "json")
	if err != nil {
		return err
	}
	file := ""
	if len(files) > 0 && files[0] != "-" {
		file = files[0]
	}
	result, err := c.inferTable(cmd, name, answers, file)
	if err != nil {
		return err
	}
	if file != "" {
		if err := writeNew(file, result.YAML); err != nil {
			return err
		}
	}
	switch {
	case format == "json":
		err = printJSON(c.out, result)
	case file == "":
		_, err = io.WriteString(c.out, result.YAML)
		c.talk("%s", printable(result.Summary()))
	default:
		err = printInference(c.out, result)
	}
	for _, warning := range result.Warnings {
		c.talk("postrider: warning: %s", printable(warning))
	}
	if file != "" {
		c.talk("wrote %s; next: check outbox.name in it, then postrider run --dry-run -c %[2]s, then postrider schema apply -c %[2]s", file, shellquote.Word(file))
	}
	return err
}

func (c *cli) inferTable(cmd *cobra.Command, name string, answers infer.Answers, file string) (*infer.Result, error) {
	if cmd.Flags().Changed("from-debezium") {
		return nil, diagnosis.Usage.New("--from-table", "conflicts with --from-debezium").Say("remove one of them")
	}
	options, err := c.configOptions()
	if err != nil {
		return nil, err
	}
	options.Require, options.Incomplete = []string{needDatabase}, true
	if options.File == file { // POSTRIDER_CONFIG may already name the file to be written
		options.File = ""
	}
	if preset := cmd.Flag("preset"); preset.Changed {
		options.Flags = append(options.Flags, config.Flag{Name: "--preset", Key: "outbox.preset", Value: preset.Value.String()})
	}
	given, err := config.Load(options)
	if err != nil {
		return nil, err
	}
	for _, notice := range given.Notices {
		c.talk("postrider: %s", notice)
	}
	db, dialect, err := connectDatabase(cmd.Context(), given, store.ExistingFile)
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	result, err := infer.FromTable(cmd.Context(), db, dialect, name, given, answers)
	return result, because(cmd.Context(), err)
}

func printInference(w io.Writer, result *infer.Result) error {
	t := newTable(w)
	t.header("KEY", "VALUE", "EVIDENCE")
	for _, s := range result.Settings {
		t.row(s.Key, s.Text(), s.Evidence)
	}
	if err := t.flush(); err != nil {
		return err
	}
	footer := "\n"
	if len(result.Unmapped) > 0 {
		footer += "unused columns: " + printable(strings.Join(result.Unmapped, ", ")) + "\n"
	}
	_, err := io.WriteString(w, footer+printable(result.Summary())+"\n")
	return err
}
