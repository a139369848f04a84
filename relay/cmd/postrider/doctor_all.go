package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops/doctor"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
)

// diagnosesAtOnce is low because each opens connections of its own.
const diagnosesAtOnce = 4

type outboxDiagnosis struct {
	Name string `json:"name"`
	*preflight.Report
}

func (c *cli) doctorAll(ctx context.Context, loaded *config.Loaded, o doctor.Options) error {
	outboxes, errs := c.listOutboxes(ctx, loaded, false)
	tailing := map[string]int{}
	for _, outbox := range outboxes {
		if server, _ := dburl.Locate(outbox.DatabaseURL()); outbox.Relay.Source == config.SourceTail {
			tailing[server]++
		}
	}
	o.Capacity = new(doctor.Capacity)
	diagnoses := inspectAll(ctx, c, outboxes, diagnosesAtOnce, func(ctx context.Context, outbox *store.Target) outboxDiagnosis {
		o := o
		server, _ := dburl.Locate(outbox.DatabaseURL())
		o.Listed, o.Tailing = true, tailing[server]
		r, _ := diagnose(ctx, outbox, o) // fails only if ctx has ended
		return outboxDiagnosis{outbox.Outbox.Name, r}
	})
	// A dropped tenant's slot belongs to no outbox. It is reported with the first, or else among the problems.
	for _, slot := range c.outbox.abandoned {
		if len(diagnoses) == 0 {
			errs = append(errs, withCode(exitFindings, errors.New(slot.Reason)))
		} else {
			doctor.AddAbandonedSlot(diagnoses[0].Report, slot, o.Ignore)
		}
	}
	slices.SortStableFunc(diagnoses, func(a, b outboxDiagnosis) int {
		return cmp.Or(diagnosisCode(b.Report)-diagnosisCode(a.Report), len(b.Findings)-len(a.Findings))
	})
	shared := o.Capacity.Report(o.Ignore)
	shared.Complete(o.Invocation)
	printed := c.print(map[string]any{"outboxes": diagnoses, "shared": shared, "problems": c.messages(errs)}, func(t *table) {
		healthy, stopped := 0, []string{}
		for _, d := range diagnoses {
			stopped = append(stopped, d.Stopped...)
			if diagnosisCode(d.Report) == exitDone {
				healthy++
				continue
			}
			t.row("== " + d.Name)
			drawDiagnosis(t, d.Report)
			t.row("")
		}
		drawWarnings(t, diagnoses)
		if len(shared.Findings)+len(shared.Notes) > 0 {
			t.row("== all outboxes")
			drawDiagnosis(t, shared)
			t.row("")
		}
		t.row(fmt.Sprintf("outboxes: %d, without findings: %d; --outbox NAME also shows their notes", len(diagnoses), healthy) + notRunning(stopped))
	})
	if ctx.Err() != nil {
		return because(ctx, ctx.Err())
	}
	for _, d := range diagnoses {
		errs = append(errs, withCode(diagnosisCode(d.Report), nil))
	}
	return c.finish(append(errs, withCode(diagnosisCode(shared), nil), printed))
}

// drawWarnings shows the warnings of the outboxes without findings, once for all that share one.
func drawWarnings(t *table, diagnoses []outboxDiagnosis) {
	var warnings []preflight.Finding
	names := map[string][]string{}
	for _, d := range diagnoses {
		if diagnosisCode(d.Report) != exitDone {
			continue
		}
		for _, w := range d.Warnings() {
			key := fmt.Sprint(w)
			if names[key] = append(names[key], d.Name); len(names[key]) == 1 {
				warnings = append(warnings, w)
			}
		}
	}
	for _, w := range warnings {
		t.row("== " + strings.Join(names[fmt.Sprint(w)], ", "))
		drawFinding(t, w)
	}
}
