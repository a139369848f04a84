package mapping

import (
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/column"
)

// extraKey names the settings that extra columns come from.
const extraKey = "record"

// extra is one of event.Table.ExtraColumns.
type extra struct {
	header string
	input  int // index into Mapping.Inputs; -1 for an optional column that the table lacks
}

func (r *resolver) extras(m *Mapping) {
	for _, spec := range split(m.Table.ExtraColumns) {
		m.extras = append(m.extras, extra{column.Header(spec), include(&m.Inputs, r.column(extraKey, spec))})
	}
}

// IsExtra reports whether a column is one of event.Table.ExtraColumns, or an argument of micros. A MySQL TIMESTAMP among them
// is to be read as microseconds since 1970, because its text depends on the session's time zone.
func (m *Mapping) IsExtra(name string) bool {
	return slices.ContainsFunc(m.extras, func(x extra) bool { return x.input >= 0 && m.Inputs[x.input] == name }) ||
		slices.ContainsFunc(m.sources[:], func(s *source) bool { return m.readsMicros(s, name) })
}

// withExtras appends the extra columns, in place of any row headers that pose as them.
func (r *row) withExtras(headers []event.Header) []event.Header {
	if len(r.m.extras) == 0 {
		return headers
	}
	headers = slices.Grow(slices.DeleteFunc(headers, func(h event.Header) bool { return column.IsHeader(h.Name) }), len(r.m.extras))
	for _, x := range r.m.extras {
		var value []byte
		if x.input >= 0 {
			value = r.values[x.input]
		}
		headers = append(headers, event.Header{Name: x.header, Value: column.Encode(value)})
	}
	return headers
}
