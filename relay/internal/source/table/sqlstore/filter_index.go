package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// FilterAdvice says how to keep a filter from scanning the table, or returns "" if it needs no further index.
func (a *Admin) FilterAdvice(f event.Filter) string {
	if !a.isPlain() {
		var columns []string
		for _, c := range a.Mapped.Shape().Order {
			columns = append(columns, a.Quote(c.Name))
		}
		return fmt.Sprintf("narrow the search with --since or --status, and index %s on (%s) or on the filtered column", a.Name, strings.Join(columns, ", "))
	}
	scans := func(s event.State) bool {
		return s == event.StateSent || s == event.StateNew || s == event.StateUnknown
	}
	if len(f.EventIDs) > 0 || len(f.States) > 0 && !slices.ContainsFunc(f.States, scans) {
		return ""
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
		return "start at a later row with --after"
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
		advice += "\n" + a.indexAdvice("--since also needs this one", "published", term(c.SentAt))
	}
	return advice
}

const indexHelps = "this index helps, at some cost to writers"

func (a *Admin) indexAdvice(prefix, name, expr string) string {
	terms, separator := []string{expr}, ": "
	if a.IndexTerms != nil {
		terms = a.IndexTerms(expr)
	}
	if a.DB().Traits().Embedded { // Its statement comes after db.BlocksWriters.
		separator = "; "
	}
	name = "postrider_" + name + "_idx"
	return prefix + separator + a.DB().CreateIndex(name, name, a.Name, terms)
}
