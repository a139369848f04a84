package debezium

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// shape is what the router and the transforms after it make of a row.
type shape struct {
	topic   string
	renames []config.Rename
	omitID  bool
	headers []config.Header
	fields  []config.ValueField

	partition string
}

func (m *importer) option(name, fallback string) string {
	return cmp.Or(m.choice(m.router+name), fallback)
}

// columnOption may return a reference to an environment variable.
func (m *importer) columnOption(name, fallback string) string {
	return cmp.Or(m.carry(m.router+name, m.take(m.router+name)), fallback)
}

func (m *importer) enabled(name string) bool { return strings.EqualFold(m.option(name, ""), "true") }

// record writes the columns, the topic and the record format. later holds the transforms after the router.
func (m *importer) record(table string, later []string) {
	m.columns()
	headerFormat := m.headerFormat()
	var s shape
	m.placements(&s)
	m.route(&s)
	for _, prefix := range later {
		m.transform(&s, prefix, headerFormat)
	}
	m.line("topic: %q", s.topic)
	m.line("record:\n  profile: debezium\n  headers:\n    format: %s\n    deny: %s", headerFormat, credential.YAML())
	if s.omitID {
		m.line("    omit: [id]")
	}
	writeList(m, "    add", s.headers, func(h config.Header) string {
		if h.Column == "" {
			return fmt.Sprintf("name: %q, value: %q", h.Name, h.Value)
		}
		return fmt.Sprintf("name: %q, column: %q", h.Name, h.Column)
	})
	writeList(m, "  rename_topics", s.renames, func(r config.Rename) string { return fmt.Sprintf("match: %q, to: %q", r.Match, r.To) })
	if m.enabled("route.tombstone.on.empty.payload") {
		m.line("  empty_payload: tombstone")
	}
	m.optional("  partition", s.partition)
	m.optional("  timestamp", m.columnOption("table.field.event.timestamp", ""))
	m.tracing()
	m.types()
	key, value := m.converter("key"), m.converter("value")
	m.line("  key:\n    format: %s", key.format)
	m.value(value, s.fields, table)
	m.registry(key.registry, value.registry)
	m.unusedOptions()
}

func (m *importer) optional(key, value string) {
	if value != "" {
		m.line("%s: %q", key, value)
	}
}

func writeList[T any](m *importer, key string, items []T, members func(T) string) {
	if len(items) > 0 {
		m.line("%s:", key)
	}
	for _, item := range items {
		m.line("%s  - {%s}", key[:strings.LastIndexByte(key, ' ')+1], members(item))
	}
}

func (m *importer) columns() {
	id, key := m.columnOption("table.field.event.id", "id"), "aggregateid"
	if m.version1 {
		key = m.columnOption("table.field.event.payload.id", key)
	}
	row := id
	if id != "id" {
		row = "id|" + id
	}
	m.line("  columns:\n    id: %q\n    event_id: %q", row, id)
	m.line("    aggregate_type: %q\n    aggregate_id: %q", m.columnOption("route.by.field", "aggregatetype"), m.columnOption("table.field.event.key", key))
	m.line("    event_type: %q", m.columnOption("table.field.event.type", "type|event_type")+"?")
	m.line("    payload: %q", m.columnOption("table.field.event.payload", "payload"))
}

func (m *importer) placements(s *shape) {
	const option = "table.fields.additional.placement"
	optional := ""
	if strings.EqualFold(m.option("table.field.additional.missing", ""), "ignore") {
		optional = "?"
	}
	for _, entry := range list(m.option(option, "")) {
		column, rest, _ := strings.Cut(entry, ":")
		place, alias, _ := strings.Cut(rest, ":")
		alias, _, _ = strings.Cut(alias, ":")
		switch name := cmp.Or(alias, column); strings.ToLower(strings.TrimSpace(place)) {
		case "header":
			s.headers = append(s.headers, config.Header{Name: name, Column: column + optional})
		case "envelope":
			s.fields = append(s.fields, config.ValueField{Name: name, Column: column + optional})
		case "partition":
			s.partition = column + optional
		default:
			m.note(m.router+option, differs+entry+" is left out; write COLUMN:header, COLUMN:envelope or COLUMN:partition")
		}
	}
}

func (m *importer) value(c converter, fields []config.ValueField, table string) {
	m.line("  value:\n    format: %s", c.format)
	if c.keepsBytes {
		m.line("    bytes: keep")
	}
	keepNulls := strings.EqualFold(m.option("table.json.payload.null.behavior", ""), "optional_bytes")
	if expand := m.enabled("table.expand.json.payload"); expand && c.format != "json-schema" {
		m.line("    payload: %s", map[bool]string{false: "expand", true: "expand-with-nulls"}[keepNulls])
	}
	named := len(fields) > 0 && (c.format == "json-with-schema" || c.format == "connect-avro")
	if m.take(m.router+"table.field.event.schema.version") != "" && named {
		m.note(m.router+"table.field.event.schema.version", differs+"the value's schema has no version")
	}
	name := m.topicPrefix + "." + table
	switch mode := m.choice("schema.name.adjustment.mode"); {
	case !named:
		name = ""
	case mode == "avro" || mode == "" && m.version1:
		if strings.HasPrefix(table, anyTenant) {
			m.note("schema.name.adjustment.mode", differs+"for a tenant with a hyphen in its name, which stays in the name of the value's schema")
		}
		name = notVariableText.ReplaceAllStringFunc(name, func(text string) string {
			return strings.Map(func(r rune) rune {
				if strings.ContainsRune(".${}:", r) {
					return r
				}
				return '_'
			}, text)
		})
	case mode != "" && mode != "none":
		m.note("schema.name.adjustment.mode", differs+"the name of the value's schema is not adjusted")
	}
	if name != "" {
		m.line("    name: %q", m.carry("topic.prefix", name)+".${aggregate_type}.Value")
	}
	if c.format != "json-schema" {
		writeList(m, "    fields", fields, func(f config.ValueField) string { return fmt.Sprintf("name: %q, column: %q", f.Name, f.Column) })
	}
}

func (m *importer) tracing() {
	column := m.columnOption("tracing.span.context.field", "")
	if options := m.takeAll(m.router + "tracing."); column != "" || len(options) > 0 {
		m.line("  trace_context: %q", cmp.Or(column, "tracingspancontext")+"?")
		m.note(m.router+"tracing", differs+"traceparent continues the same trace, but names the writer's span instead of one of Debezium's")
	}
}

// types translates the options that decide how columns are typed.
func (m *importer) types() {
	written := false
	for _, t := range []struct {
		key, name string
		defaults  []string
		others    []string
	}{
		{"binary.handling.mode", "binary", []string{"bytes"}, []string{"base64", "base64-url-safe", "hex"}},
		{"decimal.handling.mode", "decimal", []string{"precise"}, []string{"double", "string"}},
		{"time.precision.mode", "time", []string{"adaptive", "adaptive_time_microseconds"}, []string{"connect"}},
		{"bigint.unsigned.handling.mode", "", []string{"long"}, nil},
		{"field.name.adjustment.mode", "", []string{"none"}, nil},
		{m.router + "field.name.adjustment.mode", "", []string{"none"}, nil},
	} {
		switch mode := strings.ToLower(m.choice(t.key)); {
		case mode == "" || slices.Contains(t.defaults, mode):
		case !slices.Contains(t.others, mode):
			m.note(t.key, differs+"this mode is not supported; "+t.defaults[0]+" is used")
		case !written:
			written = true
			m.line("  types:")
			fallthrough
		default:
			m.line("    %s: %s", t.name, mode)
		}
	}
}

// unusedOptions accounts for the settings that Debezium itself ignores.
func (m *importer) unusedOptions() {
	m.take(m.router+"table.op.invalid.behavior", m.router+"debezium.op.invalid.behavior")
	if m.version1 && strings.EqualFold(m.take(m.router+"debezium.expand.json.payload"), "true") {
		m.note(m.router+"debezium.expand.json.payload", differs+"rename it to table.expand.json.payload and import again")
	}
	ignored := slices.DeleteFunc(slices.Sorted(maps.Keys(m.takeAll("transforms."))), func(name string) bool { return !settingName.MatchString("transforms." + name) })
	if len(ignored) > 0 {
		m.note("ignored, as Debezium 3.6 does", "transforms."+strings.Join(ignored, ", transforms."))
	}
	if !strings.EqualFold(m.take("extended.headers.enabled"), "false") {
		m.note("extended.headers.enabled", "the __debezium.context.* headers of recent Debezium versions are not written")
	}
}
