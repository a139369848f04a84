package mapping

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// Catalog describes the live table.
type Catalog struct {
	Table   string                   // quoted
	Columns string                   // the table's columns, for error messages
	Find    func(name string) string // the column as the table spells it, or ""
	Hidden  func(name string) error  // optional: reports a column that exists but may not be read
}

// CatalogOf returns a Catalog that finds a column by its exact name, or else ignoring case.
func CatalogOf(table string, columns []string) Catalog {
	return Catalog{Table: table, Columns: strings.Join(columns, ", "), Find: func(name string) string {
		if slices.Contains(columns, name) {
			return name
		}
		if i := slices.IndexFunc(columns, func(c string) bool { return strings.EqualFold(c, name) }); i >= 0 {
			return columns[i]
		}
		return ""
	}}
}

// Column returns the first alternative of a column specification that the table has, or "".
func (c Catalog) Column(spec string) string {
	r := resolver{Catalog: c}
	return r.column("", strings.TrimSuffix(spec, "?")+"?")
}

// Resolve matches t against the live table. Its error is a Diagnosis that names every missing column.
// That error comes with the columns that were found, so that their problems can be reported too.
func Resolve(t event.Table, catalog Catalog) (*Mapping, error) {
	m, problems := parse(t, catalog.Find)
	if len(problems) > 0 {
		return nil, problems[0]
	}
	r := resolver{Catalog: catalog}
	r.resolve(m)
	if err := r.finish(t.Columns, len(m.ID) > 0 && m.Has(Payload), &m.Notices); err != nil {
		return m, err
	}
	if !m.Has(EventID) {
		id := &source{op: opJoin}
		for _, column := range m.ID {
			id.args = append(id.args, &source{input: include(&m.Inputs, column)})
		}
		if len(id.args) == 1 {
			id = id.args[0]
		}
		m.sources[EventID] = id
	}
	if column := m.stabilizeID(); column != "" {
		return nil, r.usage(fmt.Sprintf("the event id includes column %q, which changes when a row is marked as sent", column),
			diagnosis.Say("set outbox.columns.event_id to unique columns that never change; outbox.columns.id can stay as it is"))
	}
	return m, nil
}

type resolver struct {
	Catalog
	missing, keys []string // required columns that the table lacks, and the keys that name them
	omitted       []string // optional logical columns that it lacks
	found         int
	hidden        error
}

func (r *resolver) finish(configured event.Columns, complete bool, notices *[]string) error {
	switch {
	case r.hidden != nil:
		return r.hidden
	case len(r.missing) > 0:
		return r.usage(fmt.Sprintf("has no column %s (it has %s)", strings.Join(slices.Compact(r.missing), ", "), r.Columns),
			diagnosis.Say(suggestPreset(configured, r.Catalog)+"set "+strings.Join(slices.Compact(r.keys), ", ")+`; use "-" for a column that the table does not have`+
				"\nor generate a mapping: ").Run("postrider config init FILE --from-table NAME"))
	case !complete:
		return r.usage("id and payload must both be mapped", diagnosis.Say("set outbox.columns.id and outbox.columns.payload"))
	case len(r.omitted) > 0:
		*notices = append(*notices, fmt.Sprintf("table %s has no columns for %s: these values are not stored", r.Table, strings.Join(r.omitted, ", ")))
	}
	return nil
}

// include returns the index of a column in list, adding it if necessary, and -1 for "".
func include(list *[]string, column string) int {
	if column != "" && !slices.Contains(*list, column) {
		*list = append(*list, column)
	}
	return slices.Index(*list, column)
}

func (r *resolver) usage(reason string, fix diagnosis.Text) error {
	return diagnosis.Usage.New("table "+r.Table, reason).Then(fix)
}

func (r *resolver) resolve(m *Mapping) {
	for _, c := range Logical(&m.Columns) {
		key, spec := "columns."+c.Name, *c.Column
		if spec == "" {
			continue
		}
		found := true
		switch f := Field(slices.Index(fieldNames[:], c.Name)); {
		case f >= 0:
			*c.Column = r.field(m, f)
			found = m.Has(f)
		case c.Name == "id":
			if m.ID, *c.Column = r.columns(key, m.ID), ""; len(m.ID) == 1 {
				*c.Column = m.ID[0]
			}
		default:
			*c.Column = r.column(key, spec)
			found = *c.Column != ""
		}
		if !found {
			r.omitted = append(r.omitted, c.Name)
		}
	}
	r.extras(m)
	m.OrderBy, m.Marker = r.columns("order_by", m.OrderBy), markerOf(m.Columns, m.Table.AfterSend)
	for i, c := range m.Where {
		m.Where[i].Column = r.column("where", c.Column)
	}
	for i, a := range m.OnSent {
		m.OnSent[i].Column = r.column("on_sent", a.Column)
	}
	m.Where = slices.DeleteFunc(m.Where, func(c Condition) bool { return c.Column == "" })
	m.OnSent = slices.DeleteFunc(m.OnSent, func(a Assignment) bool { return a.Column == "" || a.Column == m.Columns.Status })
}

// field adds the columns of a record field to m.Inputs. It returns the column if the field is nothing else.
func (r *resolver) field(m *Mapping, f Field) (column string) {
	s := m.sources[f]
	s.eachColumn(func(c *source) {
		column = r.column("columns."+f.String(), c.text)
		c.input = include(&m.Inputs, column)
	})
	if s.op == opColumn && column == "" {
		m.sources[f] = nil
	}
	if !s.plain() {
		return ""
	}
	return column
}

func (r *resolver) columns(key string, specs []string) (names []string) {
	for _, spec := range specs {
		include(&names, r.column(key, spec))
	}
	return names
}

// column returns the first alternative of spec that the table has, or "".
func (r *resolver) column(key, spec string) string {
	spec, optional := strings.CutSuffix(spec, "?")
	names := strings.Split(spec, "|")
	for _, name := range names {
		// Names are often copied from SQL with their quotes.
		if found := cmp.Or(r.Find(name), r.Find(strings.Trim(name, " \"`"))); found != "" {
			r.found++
			return found
		}
	}
	if optional {
		return ""
	}
	for i := 0; r.Hidden != nil && r.hidden == nil && i < len(names); i++ {
		r.hidden = r.Hidden(names[i])
	}
	r.missing = append(r.missing, `"`+strings.Join(names, `" or "`)+`" for `+strings.TrimPrefix(key, "columns."))
	if key != extraKey {
		key = "outbox." + key
	}
	r.keys = append(r.keys, key)
	return ""
}
