package main

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/forget"
	"github.com/postrider/postrider/relay/internal/ops/positions"
)

// forgetting is what inbox rewind --forget will delete.
type forgetting struct {
	job   *forget.Job
	types map[string]int64
	rows  int64
}

func planForgetting(ctx context.Context, g *openGroup, spans []positions.Span, since time.Time, types []string) (*forgetting, error) {
	skips, err := g.skips(ctx)
	if err != nil {
		return nil, err
	}
	show := g.c.counter()
	f := &forgetting{job: &forget.Job{Inbox: g.inbox(), Client: g.client, Spans: spans, Since: since, Types: types, Keep: skips,
		Progress: func(records int64) { show("records read", records) }}}
	if f.types, err = f.job.Count(ctx); err != nil {
		return nil, err
	}
	for _, n := range f.types {
		f.rows += n
	}
	for _, name := range types {
		if !f.job.Seen[name] {
			return nil, diagnosis.NotFound.New("--type", "no record from then on has the type "+name).Say("correct --type or --to")
		}
	}
	if n := f.job.Earlier; n > 0 {
		g.c.talk("warning: %s applied in that period will not run again, because their records are older, or in other topics; "+
			"after a backlog or a replay of dead letters, pass an earlier --to", number(int(n), "event"))
	}
	if f.rows > 0 {
		g.c.talk("if a handler writes follow-up events, the next service drops a corrected one whose first version the outbox has pruned")
	}
	return f, nil
}

func (f *forgetting) draw(t *table) {
	if f.rows > 0 {
		t.row("")
	}
	for _, name := range slices.Sorted(maps.Keys(f.types)) {
		t.row("to handle again: " + number(int(f.types[name]), "event") + " of the type " + name)
	}
}
