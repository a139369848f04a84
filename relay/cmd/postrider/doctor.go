package main

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops/doctor"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/store/tenant"
	"github.com/postrider/postrider/relay/internal/text/duration"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

func doctorCommand(c *cli) *cobra.Command {
	var o doctor.Options
	cmd := &cobra.Command{
		Use:   "doctor",
		Short: "Diagnose the outbox, its database and Kafka",
		Long: "Run the relay's startup checks, and look for stuck events, duplicates, ordering problems and growing tables.\n" +
			"Nothing is changed. Use the relay's configuration, so that its privileges are the ones checked.\n" +
			"Exits with 3 if there are findings, or 6 if a server is unreachable.",
		Example: "  postrider doctor -c postrider.yaml\n  postrider doctor --inbox --database-url postgres://app@localhost/inventory",
		Args:    args(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return c.doctor(cmd.Context(), o) },
	}
	fl := cmd.Flags()
	fl.Var(duration.NewValue(&o.MaxAge, time.Minute), "max-age", "report unsent events and open transactions older than this")
	fl.StringSliceVar(&o.Ignore, "ignore", nil, "finding ids to report as notes")
	fl.BoolVar(&o.InboxOnly, "inbox", false, "check a consumer's database instead of an outbox")
	return cmd
}

func checkDoctorFlags(o doctor.Options) error {
	if o.MaxAge < time.Second {
		return diagnosis.Usage.New("--max-age", "must be at least 1s").Say("use a duration such as 5m")
	}
	for i, id := range o.Ignore {
		if o.Ignore[i] = strings.ToLower(strings.TrimSpace(id)); !slices.Contains(doctor.IDs(), o.Ignore[i]) {
			err := diagnosis.Usage.New("--ignore", "unknown finding id").Say("use an id from the report, such as order.hot-key")
			if near := spelling.Nearest(id, doctor.IDs()); near != "" {
				err.Fix = diagnosis.Say("did you mean " + near + "?")
			}
			return err
		}
	}
	return nil
}

func (c *cli) doctor(ctx context.Context, o doctor.Options) (err error) {
	if err := checkDoctorFlags(o); err != nil {
		return err
	}
	c.outbox.topLevel, o.Invocation = o.InboxOnly, c.invocation()
	loaded, err := c.loadAll(needDatabase)
	if err != nil {
		return err
	}
	o.Namesakes = &tenant.Namesakes{Entries: c.outbox.shared.Load().Outboxes()}
	if len(loaded.Outboxes()) > 0 {
		return c.doctorAll(ctx, loaded, o)
	}
	o.Listed = c.outbox.name != ""
	r, interrupted := diagnose(ctx, c.target(&loaded.Config), o)
	switch err := c.print(r, func(t *table) { drawDiagnosis(t, r) }); {
	case err != nil:
		return err
	case interrupted != nil:
		return because(ctx, interrupted)
	case diagnosisCode(r) != exitDone:
		return withCode(diagnosisCode(r), nil)
	}
	return nil
}

func diagnose(ctx context.Context, cfg *store.Target, o doctor.Options) (*preflight.Report, error) {
	o.Config, o.Connect = cfg, func(ctx context.Context) (*sql.DB, error) {
		return store.OpenDatabase(ctx, cfg.StoreURL(), store.ExistingFile)
	}
	r, interrupted := doctor.Run(ctx, o)
	if interrupted != nil {
		r.Skip(diagnosis.Say("interrupted before all checks had run"), "*")
	}
	return r, interrupted
}

func diagnosisCode(r *preflight.Report) int {
	switch {
	case r.Unreachable:
		return exitUnreachable
	case len(r.Findings) > 0:
		return exitFindings
	case r.Failed:
		return exitFailed
	}
	return exitDone
}

func drawDiagnosis(t *table, r *preflight.Report) {
	for _, f := range slices.Concat(r.Findings, r.Warnings()) {
		drawFinding(t, f)
	}
	for _, n := range r.Remarks() {
		t.row("note", n.ID+": "+n.Evidence.String())
	}
	for _, s := range r.Skipped {
		t.row("skipped", s.ID+": "+s.Reason.String())
	}
	warnings := ""
	if n := len(r.Warnings()); n > 0 {
		warnings = fmt.Sprintf(", warnings: %d", n)
	}
	t.row(fmt.Sprintf("findings: %d%s, notes: %d, skipped: %d", len(r.Findings), warnings, len(r.Remarks()), len(r.Skipped)) + notRunning(r.Stopped))
}

// notRunning ends a summary with the consumer groups that have stopped.
func notRunning(groups []string) string {
	switch groups = slices.Compact(slices.Sorted(slices.Values(groups))); len(groups) {
	case 0:
		return ""
	case 1:
		return "; the consumer " + groups[0] + " is not running"
	}
	return "; the consumers " + strings.Join(groups, ", ") + " are not running"
}

func drawFinding(t *table, f preflight.Finding) {
	title := f.ID + ": " + f.Cause
	if f.Warning {
		title = "warning: " + title
	}
	t.row(title)
	t.row("  evidence", f.Evidence.String())
	label := "  fix"
	if len(f.Fix) > 0 && f.Fix[0].Begins(diagnosis.Statement) { // the statement's line is copied whole
		t.row(label, "run this SQL:")
		label = ""
	}
	for _, step := range f.Fix {
		t.row(label, step.String())
		label = ""
	}
	t.row("")
}
