package sqlstore

import (
	"cmp"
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
	c, prefix := &a.Columns, "this index helps, at some cost to writers: "
	var name, expr string
	switch {
	case f.Key != "" && a.KeyTerm != "":
		name, expr = "key", a.KeyTerm
	case f.Since == 0 && f.Type != "":
		name, expr = "type", a.Text(c.EventType)
	case f.Since == 0 && f.Topic != "":
		name, expr = "topic", a.Text(c.Topic)
	case f.Since == 0 && f.AggregateType != "":
		name, expr = "aggregate_type", a.Text(c.AggregateType)
	case c.CreatedAt == "":
		return "start at a later row with --after"
	default:
		name, expr = "created", cmp.Or(a.CreatedTerm, a.Quote(c.CreatedAt))
		if f.Since == 0 {
			prefix = "add --since, and index it: "
		}
	}
	terms := []string{expr}
	if a.IndexTerms != nil {
		terms = a.IndexTerms(expr)
	}
	name = "postrider_" + name + "_idx"
	if a.DB().Traits().Embedded { // Its statement comes after db.BlocksWriters.
		prefix = strings.TrimSuffix(prefix, ": ") + "; "
	}
	return prefix + a.DB().CreateIndex(name, name, a.Name, terms)
}
