package mapping

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

var (
	ascending  = regexp.MustCompile(`(?i)\b\s+asc\b`)
	descending = regexp.MustCompile(`(?i)\b\s+desc\b`)
)

// Check returns the syntax errors in t.
func Check(t event.Table) diagnosis.List {
	_, problems := parse(t, func(string) string { return "" })
	return problems
}

// parse returns a Mapping whose column names are still specifications. Text that names a column which find knows is
// never read as a list or an expression.
func parse(t event.Table, find func(name string) string) (m *Mapping, problems diagnosis.List) {
	// In "a|b, c", column a does not settle it: that is also a list of "a|b" and c.
	exists := func(spec string) bool {
		return slices.ContainsFunc(strings.Split(strings.TrimSuffix(spec, "?"), "|"), func(name string) bool { return (Computed(name) || name != strings.TrimSpace(name)) && find(name) != "" })
	}
	report := func(key string, err error) {
		if err != nil {
			problems.Add(diagnosis.Usage.New("outbox."+key, err.Error()))
		}
	}
	columns := func(key, list string) []string {
		if exists(list) {
			return []string{list}
		}
		specs := split(list)
		for i, spec := range specs {
			s, err := parseSource(spec)
			switch {
			case err != nil:
			case !s.plain():
				err = errors.New("must name a column; only record fields can be JSON paths, functions or constants")
			case slices.Contains(specs[:i], spec):
				err = errors.New("names a column twice")
			}
			report(key, err)
		}
		return specs
	}
	m = &Mapping{Table: t, Columns: t.Columns, Pending: Pending(t.States), Unordered: strings.EqualFold(t.OrderBy, "none")}
	m.Extended = extended(t, func(spec string) bool { return Computed(spec) && !exists(spec) })
	var err error
	for _, c := range Logical(&m.Columns) {
		key := "columns." + c.Name
		switch f := slices.Index(fieldNames[:], c.Name); {
		case *c.Column == "":
		case f >= 0 && exists(*c.Column):
			m.sources[f] = &source{text: *c.Column}
		case f >= 0:
			m.sources[f], err = parseSource(*c.Column)
			report(key, err)
		case c.Name == "id":
			m.ID = columns(key, *c.Column)
		default: // one column, whose name may contain a comma
			columns(key, *c.Column)
		}
	}
	if s := m.sources[EventID]; s != nil && s.op == opConstant {
		report("columns.event_id", errors.New("cannot be a constant, because consumers discard repeated ids"))
	}
	if !m.Unordered {
		m.OrderBy = columns("order_by", ascending.ReplaceAllString(t.OrderBy, ""))
	}
	if descending.MatchString(t.OrderBy) {
		report("order_by", errors.New("only ascending order is supported"))
	}
	m.Where, err = Conditions(t.Where)
	report("where", err)
	m.OnSent, err = assignments(t.OnSent)
	report("on_sent", err)
	for _, a := range m.OnSent {
		name, optional := strings.CutSuffix(a.Column, "?")
		for _, c := range Logical(&m.Columns) {
			if !optional && strings.EqualFold(name, strings.TrimSuffix(*c.Column, "?")) {
				report("on_sent", fmt.Errorf("cannot set column %q, which is mapped as outbox.columns.%s", name, c.Name))
			}
		}
	}
	return m, problems
}
