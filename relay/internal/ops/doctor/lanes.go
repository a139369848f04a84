package doctor

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/ops"
)

func (d *doctor) found(ids ...string) bool {
	return slices.ContainsFunc(d.Findings, func(f preflight.Finding) bool { return slices.Contains(ids, f.ID) })
}

// lanes adds what Kafka knows of the relays, wherever they run.
func (d *doctor) lanes(ctx context.Context) error {
	lanes, err := ops.DescribeLanes(ctx, d.Config)
	if err != nil && !errors.As(err, new(*control.NoControlTopicError)) {
		return err
	}
	owned := 0
	for _, l := range lanes {
		if l.Relay != "" {
			owned++
		}
		if l.UnmarkedEvents > 0 && !d.found("duplicates.unmarked") {
			d.Add("duplicates.unmarked", fmt.Sprintf("lane %d: the table rejects the mark of row %s; the relay's log says why", l.Lane, l.UnmarkedRow), diagnosis.Say(fixMarks))
		}
	}
	d.noRelay = owned == 0
	d.Skipped = slices.DeleteFunc(d.Skipped, func(s preflight.Skipped) bool { return s.ID == "duplicates.unmarked" })
	for i, f := range d.Findings {
		if f.ID == "events.stalled" {
			d.Findings[i].Evidence = d.Findings[i].Evidence.Say(fmt.Sprintf("; %d of %d lanes have a relay", owned, d.Config.Relay.Lanes))
		}
	}
	return nil
}
