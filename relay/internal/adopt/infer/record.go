package infer

import (
	"cmp"
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

var (
	topicName = regexp.MustCompile(`^[\w.-]{1,249}$`)
	address   = regexp.MustCompile(`^(\w+://|/|(queue|topic|exchange):)(.*/)?[\w.-]+/?(\?.*)?$`)
	// eventName matches routing keys such as order.paid, which name a kind of event and not an entity.
	eventName = regexp.MustCompile(`^[A-Za-z_-]+(\.[A-Za-z_-]+)+(\.v\d)?$`)
	// globalID matches UUIDs, ULIDs, CUIDs and other ids that are too long to be counters.
	globalID = regexp.MustCompile(`(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|^[0-9a-z]{24,}$`)
)

// record maps the fields of the Kafka record.
func (in *inference) record(id []*column) {
	in.pick("content_type", contentTypeRole, func(c *column) bool {
		return every(c.values, func(v string) bool { return strings.Contains(v, "/") })
	})
	in.headers()
	in.payload()
	in.eventID(id)
	in.topic()
	in.pick("aggregate_type", aggregateRole, nil)
	in.pick("event_type", eventTypeRole, nil)
	in.pick("aggregate_id", aggregateIDRole, in.inUse)
	in.pick("message_key", keyRole, func(c *column) bool { return in.inUse(c) && namesRecordKey(c) })
	in.pick("message_key", keyRole, func(c *column) bool { return in.inUse(c) || in.mapped("aggregate_id") != nil })
	if in.column("source") != nil {
		in.pick("aggregate_id", subjectRole, in.inUse)
	}
	if in.value(columnKeys+"aggregate_id") == "" {
		in.pick("message_key", routingKeyRole, func(c *column) bool { return in.sampled == 0 || !every(c.values, eventName.MatchString) })
		in.key(in.value(columnKeys+"payload"), in.value(columnKeys+"headers"))
	}
}

// events returns the event that the relay would read from each sampled row.
func (t *table) events(m *mapping.Mapping) []event.Event {
	events, columns := make([]event.Event, len(t.rows)), names(t.columns)
	for i, row := range t.rows {
		m.Fill(&events[i], mapEach(m.Inputs, func(name string) []byte {
			if cell := row[indexName(columns, name)]; cell != "" {
				return []byte(cell)
			}
			return nil
		}))
	}
	return events
}

// inputsOf returns the columns that the fields are read from.
func (t *table) inputsOf(m *mapping.Mapping, fields ...mapping.Field) []*column {
	return mapEach(m.InputsOf(fields...), func(i int) *column { return t.column(m.Inputs[i]) })
}

// keyOf returns the record key of a row that has the given columns.
func keyOf(m *mapping.Mapping, columns []*column, row []sql.NullString) *string {
	values := make([][]byte, len(m.Inputs))
	for i, c := range columns {
		if at := slices.Index(m.Inputs, c.name); at >= 0 && row[i].Valid {
			values[at] = []byte(row[i].String)
		}
	}
	return m.Key(values)
}

// inUse is false for a column that is empty in every sampled row.
func (in *inference) inUse(c *column) bool { return in.sampled == 0 || len(c.values) > 0 }

func (in *inference) payload() {
	if in.has(columnKeys + "payload") {
		return
	}
	// Columns such as event or message may hold just a name, so those with documents are tried first.
	documents := func(c *column) bool { return holdsJSON(c) || c.kind != text && in.inUse(c) }
	c, evidence := in.find("payload", payloadRole, func(c *column) bool {
		return documents(c) || in.inUse(c) && (in.sampled == 0 || !every(c.values, topicName.MatchString))
	})
	if c == nil {
		c, evidence = in.find("payload", payloadRole, func(c *column) bool { return !eventTypeRole.fits(c) })
	}
	if found := in.free(func(c *column) bool { return c.kind&content != 0 && documents(c) && !keyRole.fits(c) }); c == nil && len(found) == 1 {
		c, evidence = found[0], "the only JSON or binary column"
	}
	if c == nil {
		in.ask("cannot tell which column holds the message (it has "+listOf(in.columns)+")", diagnosis.Say("add --set outbox.columns.payload=COLUMN"))
		return
	}
	in.unwrap(c)
	in.assign("payload", c, evidence)
}

// unwrap takes apart a document that is a whole Kafka record: a value with nothing but its headers, key and topic.
func (in *inference) unwrap(c *column) {
	all, parts := members(c), map[string]*column{}
	fields := []string{"payload", "headers", "message_key", "topic"}
	for i, r := range []role{payloadRole, envelopeHeadersRole, keyRole, topicRole} {
		if found, _ := r.best(all); len(found) == 1 {
			parts[fields[i]] = found[0]
		}
	}
	if len(parts) < len(all) || parts["payload"] == nil || cmp.Or(parts["headers"], parts["topic"]) == nil {
		return
	}
	for _, field := range fields {
		if part := parts[field]; part != nil {
			if field == "payload" && part.kind == text {
				part.name = "text(" + part.name + ")"
			}
			in.set(columnKeys+field, part.name, "the sampled documents hold only the parts of a record")
		}
	}
}

func (in *inference) eventID(id []*column) {
	// Consumers discard repeated ids, so a candidate must be present and different in every row.
	in.pick("event_id", eventIDRole, func(c *column) bool {
		if slices.Contains(id, c) && c.kind == integer || !in.filled(c) || repeats(c.values) {
			return false
		}
		return !c.nullable || in.sampled > 0 || c.kind == uuid && c.initial != ""
	})
	in.set(columnKeys+"event_id", listOf(id), "the row's id; there is no separate event id")
	if len(id) == 1 {
		in.used[id[0]] = true
	}
}

// prefix keeps consumers from taking the events of two tables for duplicates of each other.
func (in *inference) prefix(ctx context.Context, m *mapping.Mapping) {
	if in.value("outbox.event_id_prefix") != "" || m.Table.Own || m.GlobalIDs() {
		return
	}
	for _, i := range m.InputsOf(mapping.EventID) {
		c := in.column(m.Inputs[i])
		// Any integer column gets a prefix, as the relay advises: snowflake ids repeat between services that share a worker id.
		digits := len(c.values) > 0 && every(c.values, func(v string) bool { return len(v) < snowflakeDigits && number(v) > 0 })
		if !isInteger(c) && !digits && in.inUse(c) && (len(m.InputsOf(mapping.EventID)) == 1 || every(c.values, globalID.MatchString)) {
			return
		}
	}
	scope := in.schema
	switch in.dialect {
	case outbox.Postgres:
		scope = strings.TrimSuffix(cmp.Or(in.list(ctx, "SELECT current_database()")...)+"."+scope, ".public")
	case outbox.SQLite:
		file := cmp.Or(in.list(ctx, "SELECT file FROM pragma_database_list")...)
		scope, _, _ = strings.Cut(file[strings.LastIndexAny(file, `/\`)+1:], ".")
	}
	in.set("outbox.event_id_prefix", scope+"."+in.name+":", "another table may use the same ids; change it only if the ids start again, as after a truncation")
}

// snowflakeDigits is the length from which a number in a text column is taken for a generated global id, not a counter.
const snowflakeDigits = 17

func (in *inference) topic() {
	// A destination such as "kafka" is a system, not a topic.
	usable := func(c *column) bool {
		return in.inUse(c) && !slices.ContainsFunc(c.values, func(v string) bool { return strings.EqualFold(v, "kafka") })
	}
	c, evidence := in.find("topic", topicRole, func(c *column) bool { return usable(c) || strings.Contains(c.forms[0], "topic") })
	if c == nil && !in.has("topic") {
		// In CloudEvents, which has a source, the subject is an entity.
		c, evidence = in.find("topic", channelRole, func(c *column) bool { return usable(c) && (!subjectRole.fits(c) || in.column("source") == nil) })
	}
	switch {
	case c == nil:
	case len(c.values) > 0 && every(c.values, address.MatchString), len(c.values) == 0 && strings.HasSuffix(c.forms[0], "address"):
		in.used[c] = true
		in.set(columnKeys+"topic", "last_segment("+c.name+")", "named like a destination, and holds addresses")
	case len(c.values) > 0 && !slices.ContainsFunc(c.values, topicName.MatchString):
		in.warn("%s is not used as outbox.columns.topic, because its values are not valid topic names", c.name)
	default:
		in.assign("topic", c, evidence)
	}
}

// defaultTopic settles where events go that name no topic.
func (in *inference) defaultTopic(cfg *config.Loaded, m *mapping.Mapping) {
	c := in.column(m.Columns.Topic)
	named := m.Has(mapping.Topic) && (c == nil || in.filled(c))
	switch {
	case in.has("topic") && named:
		in.warn("topic applies only to rows that name none; to ignore the rows' topics, set outbox.columns.topic: \"-\"")
	case named, in.has("topic"), cfg.Topic != record.DefaultTopic:
	case m.Has(mapping.AggregateType):
		in.set("topic", cfg.Topic, "the default for rows that name no topic")
		in.warn("events that name no topic go to %s; set topic if consumers read another", cfg.Topic)
	default:
		in.ask("its rows do not name a Kafka topic", diagnosis.Say("add --set topic=NAME"), diagnosis.Say("or, if a column holds the topic, add --set outbox.columns.topic=COLUMN"))
	}
}
