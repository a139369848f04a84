package debezium

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/text/credential"
)

// differs marks the notes that consumers would notice.
const differs = "RECORDS WILL DIFFER: "

// wholeValue matches a route.topic.regex whose only group captures the whole column.
var wholeValue = regexp.MustCompile(`^\^?\((?:\?<(\w+)>)?\.[*+]\)\$?$`)

func (m *importer) transforms() error {
	for _, name := range list(m.take("transforms")) {
		prefix := "transforms." + name + "."
		if class := className(m.take(prefix + "type")); class == className(eventRouter) && m.router == "" {
			m.router = prefix
		} else {
			m.note(prefix+"type", differs+"the "+class+" transform is not applied")
		}
	}
	if m.router == "" {
		return errors.New("has no EventRouter in its transforms; Postrider relays outbox events, not general row changes")
	}
	return nil
}

func (m *importer) option(name, fallback string) string {
	return cmp.Or(m.take(m.router+name), fallback)
}

func (m *importer) enabled(name string) bool { return strings.EqualFold(m.option(name, ""), "true") }

// record writes the columns, the topic and the record format.
func (m *importer) record() {
	id := m.option("table.field.event.id", "id")
	key := m.option("table.field.event.key", m.option("table.field.event.payload.id", "aggregateid"))
	route := m.option("route.by.field", "aggregatetype")
	eventType, headers := m.placements(map[string]string{id: "event_id", key: "aggregate_id", route: "aggregate_type"})
	row := id
	if id != "id" {
		row = "id|" + id
	}
	m.line("  columns:\n    id: %q\n    event_id: %q\n    aggregate_type: %q\n    aggregate_id: %q", row, id, route, key)
	m.line("    event_type: %q\n    payload: %q", eventType, m.option("table.field.event.payload", "payload"))
	m.line("topic: %q", m.topic())
	m.line("record:\n  profile: debezium\n  headers:\n    deny: %s", credential.YAML())
	if len(headers) > 0 {
		m.line("    add:\n      - %s", strings.Join(headers, "\n      - "))
	}
	if m.enabled("route.tombstone.on.empty.payload") {
		m.line("  empty_payload: tombstone")
	}
	m.converters()
	if m.option("table.field.event.timestamp", "") != "" {
		m.note(m.router+"table.field.event.timestamp", differs+"a record's timestamp is the time of publishing")
	}
	if !strings.EqualFold(m.take("extended.headers.enabled"), "false") {
		m.note("extended.headers.enabled", "the __debezium.context.* headers of recent Debezium versions are not written")
	}
}

// placements translates header placements, given the template variable of each mapped column. One more column can
// be read as the event type, and is returned.
func (m *importer) placements(variables map[string]string) (eventType string, headers []string) {
	const option = "table.fields.additional.placement"
	declared := m.option("table.field.event.type", "type")
	entries := list(m.option(option, ""))
	if slices.ContainsFunc(entries, func(e string) bool { return strings.HasPrefix(e, declared+":") }) && variables[declared] == "" {
		eventType, variables[declared] = declared, "event_type"
	}
	for _, entry := range entries {
		column, rest, _ := strings.Cut(entry, ":")
		place, alias, _ := strings.Cut(rest, ":")
		if !strings.EqualFold(place, "header") {
			m.note(m.router+option, differs+entry+" is left out; only header placements are supported")
			continue
		}
		if variables[column] == "" && eventType == "" {
			eventType, variables[column] = column, "event_type"
			m.note(m.router+option, column+" is read as the event type; its header matches if it is non-null text")
		}
		if variables[column] == "" {
			m.note(m.router+option, differs+entry+" is left out; only the id, key, routing and type columns can be headers")
			continue
		}
		headers = append(headers, fmt.Sprintf(`{name: %q, value: "${%s}"}`, cmp.Or(alias, column), variables[column]))
	}
	return cmp.Or(eventType, declared+"?"), headers
}

func (m *importer) topic() string {
	const variable = "${aggregate_type}"
	topic := m.option("route.topic.replacement", "outbox.event."+routedByValue)
	group := wholeValue.FindStringSubmatch(m.option("route.topic.regex", "(?<routedByValue>.*)"))
	if group == nil {
		return m.ask(m.router+"route.topic.regex", "patterns are not translated, so list the topics under routes", "OUTBOX_TOPIC")
	}
	topic = strings.NewReplacer("${"+group[1]+"}", variable, "$1", variable, "$0", variable).Replace(topic)
	if notTopicText.MatchString(strings.ReplaceAll(topic, variable, "")) {
		return m.ask(m.router+"route.topic.replacement", "has a reference or character that cannot be translated", "OUTBOX_TOPIC")
	}
	return topic
}

func (m *importer) converters() {
	expand := m.enabled("table.expand.json.payload")
	for _, part := range []string{"key", "value"} {
		key := part + ".converter"
		switch class := className(m.take(key)); class {
		case "":
			m.note(key, "set by the worker; records match only with StringConverter or BinaryDataConverter, not JsonConverter or Avro")
		case "StringConverter", "BinaryDataConverter", "ByteBufferConverter", "ByteArrayConverter":
		case "JsonConverter":
			if !strings.EqualFold(m.take(key+".schemas.enable"), "false") {
				m.note(key, differs+"JsonConverter wraps the "+part+" in {schema, payload}"+rawBytes(part))
			} else if part == "key" || !expand {
				m.note(key, differs+"JsonConverter writes a text "+part+" as a quoted JSON string"+rawBytes(part))
			}
		default:
			m.note(key, differs+class+" encodes the "+part+rawBytes(part))
		}
	}
	if class := className(m.take("header.converter")); class != "" && class != "SimpleHeaderConverter" && class != "StringConverter" {
		m.note("header.converter", differs+class+" encodes the headers"+rawBytes("header"))
	}
	if mode := m.take("binary.handling.mode"); mode != "" && !strings.EqualFold(mode, "bytes") {
		m.note("binary.handling.mode", differs+"binary columns are encoded as "+mode+rawBytes("value"))
	}
	if expand {
		m.line("  json: compact")
		m.note(m.router+"table.expand.json.payload", differs+"value.converter rewrites the payload, dropping null fields and "+
			"reformatting numbers; Postrider only removes whitespace")
	}
}

func rawBytes(part string) string {
	if part == "key" {
		return "; Postrider writes the column's bytes, so keys also move to other partitions"
	}
	return "; Postrider writes the column's bytes"
}
