package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/preview"
)

// maxPreviewRows bounds the memory of a dry run.
const maxPreviewRows = 1_000_000

func (c *cli) dryRun(ctx context.Context, o preview.Options) error {
	if o.Limit < 1 || o.Scan < 1 || max(o.Limit, o.Scan) > maxPreviewRows {
		return diagnosis.Usage.New("--limit and --scan", fmt.Sprintf("must be between 1 and %d", maxPreviewRows))
	}
	format, err := c.outputFormat("table", "json")
	if err != nil {
		return err
	}
	cfg, err := c.loadConfig()
	if err != nil {
		return err
	}
	r, err := preview.Run(ctx, cfg, o)
	if err != nil {
		if slow := diagnosis.As(tooSlow(err)); slow != nil && diagnosis.As(err) == nil && ctx.Err() == nil {
			slow.Fix = diagnosis.Say("check for locks on the table\non a large table, index the pending rows or prune the sent ones")
			return slow
		}
		return because(ctx, err)
	}
	c.suggestAll(r.Notes)
	if format == "json" {
		err = printJSON(c.out, r)
	} else {
		err = c.printPreview(r, o.Limit)
	}
	if err == nil && r.Totals.Reject > 0 {
		return withCode(exitFindings, nil)
	}
	return err
}

func (c *cli) printPreview(r *preview.Report, limit int) error {
	for _, note := range r.Notes {
		c.talk("postrider: %s", printable(note.String()))
	}
	events, topics, rejected := newTable(c.out), newTable(c.out), newTable(c.out)
	events.header("EVENT ID", "TOPIC", "KEY", "BYTES", "HEADERS", "OUTCOME")
	for _, e := range r.Events {
		outcome := string(e.Outcome)
		if detail := cmp.Or(e.Code, e.Reason); detail != "" {
			outcome += ": " + detail
		}
		events.row(c.fit(e.EventID), c.fit(e.Topic), c.fit(deref(e.Key)), e.Bytes, c.fit(cmp.Or(strings.Join(e.Headers, ","), "-")), c.fit(outcome))
	}
	topics.header("TOPIC", "EVENTS", "KEYLESS", "TOMBSTONES", "BYTES", "LARGEST")
	for _, t := range r.Topics[:min(limit, len(r.Topics))] {
		topics.row(t.Topic, t.Events, t.Keyless, t.Tombstones, t.Bytes, t.MaxBytes)
	}
	rejected.header("REJECTED", "ROW", "REASON")
	for _, e := range r.Rejected {
		rejected.row(c.fit(e.EventID), c.fit(e.ID), e.Code+": "+e.Reason)
	}
	err := cmp.Or(printSection(events, r.Totals.Pending), printSection(topics, len(r.Topics)), printSection(rejected, r.Totals.Reject))
	if err == nil {
		_, err = fmt.Fprintln(c.out, previewSummary(r))
	}
	return err
}

// printSection prints a titled table that holds the first of total rows, unless there are none.
func printSection(t *table, total int) error {
	if total == 0 {
		return nil
	}
	if more := total - (len(t.rows) - 1); more > 0 {
		t.row(fmt.Sprintf("... and %d more (--limit)", more))
	}
	t.row("")
	return t.flush()
}

func previewSummary(r *preview.Report) string {
	line := fmt.Sprintf("%d pending: %d to send", r.Totals.Pending, r.Totals.Send)
	add := func(n int, label string) {
		if n > 0 {
			line += fmt.Sprintf(", %d %s", n, label)
		}
	}
	add(r.Totals.Wait, "waiting")
	add(r.Totals.Hold, "held")
	add(r.Totals.Reject, "rejected")
	add(r.Totals.Skip, "skipped")
	if !r.Complete {
		line += ". There are more; raise --scan to check them"
	}
	return line + ".\nDry run: nothing was sent or changed, and Kafka was not contacted."
}
