package consumer

import (
	"context"
	"slices"
	"sync"
	"unicode/utf8"
)

// A producer chooses the types, so these limits bound the log and the labels of a metric.
const maxSkippedTypes, maxSkippedName = 100, 255

// skippedTypes holds the types that SkipUnknown has warned of.
type skippedTypes struct {
	sync.Mutex
	names []string
}

// batchKey finds a handler's deliveries in its context. That works even if the user has wrapped the handler.
type batchKey struct{}

// markSkipped arranges for a skip to be reported if its transaction commits.
func markSkipped(ctx context.Context, e Event) {
	b, _ := ctx.Value(batchKey{}).(batch)
	for _, d := range b {
		if d.event.Offset == e.Offset && d.event.Partition == e.Partition && d.event.Topic == e.Topic {
			d.skippedType = e.Type
		}
	}
}

func (a *applier) reportSkip(d *delivery) {
	s, name := &a.skipped, d.skippedType
	s.Lock()
	if len(name) > maxSkippedName || !utf8.ValidString(name) || len(s.names) >= maxSkippedTypes && !slices.Contains(s.names, name) {
		name = "(other)"
	}
	if !slices.Contains(s.names, name) {
		s.names = append(s.names, name)
		a.log(d).Warn("no handler for this event type; SkipUnknown records its events as applied, and logs only the first",
			"next", "add a handler, or list the type in consumer.Ignore; RetryUnknown would keep such events")
	}
	if s.Unlock(); a.Hooks.Skipped != nil {
		a.Hooks.Skipped(a.Group, d.event.Topic, name)
	}
}
