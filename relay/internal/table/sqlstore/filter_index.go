package sqlstore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

// BlocksWriters precedes a recommended statement that holds up the services' transactions until it ends.
const BlocksWriters = "when writers can wait for it to finish, run: "

// FilterAdvice says how to keep a filter from scanning the table, or returns "" if it needs no further index.
func (a *Admin) FilterAdvice(f relay.Filter) string {
	if a.Mapped != nil {
		var columns []string
		for _, c := range a.Mapped.Shape().Order {
			columns = append(columns, a.Quote(c.Name))
		}
		return fmt.Sprintf("narrow the search with --since or --status, and index %s on (%s) or on the filtered column", a.Name, strings.Join(columns, ", "))
	}
	scans := func(s relay.State) bool {
		return s == relay.StateSent || s == relay.StateNew || s == relay.StateUnknown
	}
	if len(f.EventIDs) > 0 || len(f.States) > 0 && !slices.ContainsFunc(f.States, scans) {
		return ""
	}
	c, prefix := &a.Columns, "this index helps, at some cost to writers: "
	var name, expr string
	switch {
	case f.Key != "" && a.Engine != "mysql": // MySQL's key expression is a conversion that no index serves
		name, expr = "key", a.Key
	case f.Since == 0 && f.Type != "":
		name, expr = "type", a.Text(c.EventType)
	case f.Since == 0 && f.Topic != "":
		name, expr = "topic", a.Text(c.Topic)
	case f.Since == 0 && f.AggregateType != "":
		name, expr = "aggregate_type", a.Text(c.AggregateType)
	case c.CreatedAt == "":
		return "start at a later row with --after"
	default:
		name, expr = "created", a.Quote(c.CreatedAt)
		if a.Engine == "sqlite" {
			expr = strings.TrimSuffix(a.Micros(c.CreatedAt), " * 1000") // the expression that Since compares
		}
		if f.Since == 0 {
			prefix = "add --since, and index it: "
		}
	}
	if a.Engine == "postgres" {
		return fmt.Sprintf("%sCREATE INDEX CONCURRENTLY ON %s ((%s), %s)", prefix, a.Name, strings.ReplaceAll(expr, `t."`, `"`), a.Quote(c.ID))
	}
	if a.Engine == "sqlite" {
		prefix = strings.TrimSuffix(prefix, ": ") + "; " + BlocksWriters
	}
	return fmt.Sprintf("%sCREATE INDEX postrider_%s_idx ON %s (%s)", prefix, name, a.Name, expr)
}
