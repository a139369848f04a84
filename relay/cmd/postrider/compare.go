package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/verify"
)

func compareCommand(c *cli) *cobra.Command {
	var o verify.CompareOptions
	cmd := &cobra.Command{
		Use:   "compare",
		Short: "Compare Postrider's records with those of the connector it replaces",
		Long: "Builds the records for the newest events, finds the same events in their topics, and shows the first\n" +
			"difference in key, value, headers, partition or timestamp. Writes nothing.\n" +
			"Exits with 3 if a record differs, or if a topic holds none of its events.",
		Example: "  postrider compare -c postrider.yaml",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.compare(cmd.Context(), o) },
	}
	cmd.Flags().IntVar(&o.Events, "events", 1000, "newest events to compare from the table, and as many from the log")
	cmd.Flags().Int64Var(&o.Records, "records", 100_000, "newest records to search in each partition")
	return cmd
}

func (c *cli) compare(ctx context.Context, o verify.CompareOptions) error {
	if o.Events < 1 || o.Records < 1 {
		return diagnosis.Usage.New("--events and --records", "must be at least 1")
	}
	cfg, err := c.loadConfig(needKafka)
	if err != nil {
		return err
	}
	var result *verify.Comparison
	err = c.check(ctx, cfg, func(checker *verify.Checker) (err error) {
		result, err = checker.Compare(ctx, o)
		return err
	})
	if err != nil {
		return err
	}
	c.suggestAll(result.Notes)
	if err := c.print(result, func(t *table) { drawComparison(t, result) }); err != nil || result.Proven() {
		return err
	}
	return withCode(exitFindings, nil)
}

func drawComparison(t *table, r *verify.Comparison) {
	if d := r.First; d != nil {
		t.row("event", d.EventID)
		if d.Record != nil {
			where := d.Part
			if d.Byte != nil {
				where += fmt.Sprint(", at byte ", *d.Byte)
			}
			t.row("record", d.Record.String())
			t.row("differs in", where)
			t.row("published", d.Published)
		}
		t.row("Postrider", d.Postrider)
	}
	t.row(fmt.Sprintf("%d identical, %d different, %d not found", r.Identical, r.Different, r.NotFound))
	for _, name := range r.Unmatched {
		t.row("topic " + name + " holds none of its events; check the topic settings, and that the connector is running and has caught up, or raise --records")
	}
	if len(r.Unmatched) > 0 {
		t.row("for a producer that sends no event id header, see docs/migrate/existing-table.md")
	}
	if r.Identical+r.Different+r.NotFound == 0 {
		t.row("there are no events to compare")
	}
	for _, note := range r.Notes {
		t.row(note.String())
	}
}
