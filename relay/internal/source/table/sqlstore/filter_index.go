package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// FilterAdvice says how to keep a filter from scanning the table, or returns nil if it needs no further index.
func (a *Admin) FilterAdvice(f event.Filter) diagnosis.Text {
	if !a.isPlain() {
		var columns []string
		for _, c := range a.Mapped.Shape().Order {
			columns = append(columns, a.Quote(c.Name))
		}
		return diagnosis.Say(fmt.Sprintf("narrow the search with --since or --status, and index %s on (%s) or on the filtered column", a.Name, strings.Join(columns, ", ")))
	}
	scans := func(s event.State) bool {
		return s == event.StateSent || s == event.StateNew || s == event.StateUnknown
	}
	if len(f.EventIDs) > 0 || len(f.States) > 0 && !slices.ContainsFunc(f.States, scans) {
		return nil
	}
	c, timeless := &a.Columns, f.Period.Since.IsZero()
	switch {
	case f.Key != "" && a.KeyTerm != "":
		return a.indexAdvice(indexHelps, "key", a.KeyTerm)
	case timeless && f.Type != "":
		return a.indexAdvice(indexHelps, "type", a.Text(c.EventType))
	case timeless && f.Topic != "":
		return a.indexAdvice(indexHelps, "topic", a.Text(c.Topic))
	case timeless && f.AggregateType != "":
		return a.indexAdvice(indexHelps, "aggregate_type", a.Text(c.AggregateType))
	case c.CreatedAt == "":
		return diagnosis.Say("start at a later row with --after")
	}
	term, prefix := a.Quote, indexHelps
	if a.TimeTerm != nil {
		term = a.TimeTerm
	}
	if timeless {
		prefix = "add --since, and index it"
	}
	advice := a.indexAdvice(prefix, "created", term(c.CreatedAt))
	if c.SentAt != "" {
		advice = advice.Say("\n").Then(a.indexAdvice("--since also needs this one", "published", term(c.SentAt)))
	}
	return advice
}

const indexHelps = "this index helps, at some cost to writers"

func (a *Admin) indexAdvice(prefix, name, expr string) diagnosis.Text {
	terms, separator := []string{expr}, ": "
	if a.IndexTerms != nil {
		terms = a.IndexTerms(expr)
	}
	if a.DB().Traits().Embedded { // Its statement comes after db.BlocksWriters.
		separator = "; "
	}
	name = "postrider_" + name + "_idx"
	return diagnosis.Say(prefix + separator).Then(a.DB().CreateIndex(name, name, a.Name, terms))
}
