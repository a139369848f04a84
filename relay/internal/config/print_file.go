package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// commented is a value that YAML shows as a comment, because setting its key would change what the relay does.
type commented struct{ value any }

// stated holds values as the sources gave them, before loading filled them in or dropped them.
type stated struct {
	kafka                Properties
	hasName, hasRegistry bool // relay.name and schema_registry.url are not empty
}

// fileTree returns one outbox's values so that loading them has the same effect as loading their sources.
func (l *Loaded) fileTree() pairs {
	out := l.valueTree()
	comment := func(path ...string) {
		out = out.edit(path, func(value any) any { return commented{value} })
	}
	for _, key := range l.automaticKeys() {
		if !l.Origin(key).given() {
			comment(strings.Split(key, ".")...)
		}
	}
	if !l.stated.hasName && l.Origin("relay.name").given() {
		out = out.edit([]string{"relay", "name"}, func(any) any { return "" })
	}
	if !l.stated.hasRegistry && l.SchemaRegistry.URL != "" { // Setting it would drop the registry's TLS properties.
		comment("schema_registry", "url")
	}
	for name, value := range l.Kafka {
		if value.properties != nil { // A copy would override kafka_properties_file, and would not be reloaded.
			comment("kafka", name)
		}
	}
	// A dropped property may still override the properties file, or apply to an entry of the list.
	for _, name := range slices.Sorted(maps.Keys(l.stated.kafka)) {
		if _, kept := l.Kafka[name]; !kept {
			out = out.edit([]string{"kafka", name}, func(any) any { return showProperty(name, l.stated.kafka[name]) })
		}
	}
	return out
}

// automaticKeys lists the keys that mean more while they are unset than the value that they show.
func (l *Loaded) automaticKeys() []string {
	keys := []string{"relay.name", "relay.batch", "relay.poll_interval", "relay.session_timeout", "relay.delivery", "http.listen", "record.partitioner"}
	for key, value := range map[string]string{"outbox.order_by": l.Outbox.OrderBy, "outbox.event_id_prefix": l.Outbox.EventIDPrefix, "protect.shared": l.Protect.Shared} {
		if value == "" { // Nobody has made this choice.
			keys = append(keys, key)
		}
	}
	if n := l.Relay.Lanes; n == listedLanes || n == Default().Relay.Lanes { // Only a list adopts any other count.
		keys = append(keys, "relay.lanes")
	}
	if l.Database.URL.Empty() && mapping.Presets[l.Outbox.Preset].PostgresName != "" { // The name depends on the database.
		keys = append(keys, "outbox.table")
	}
	return keys
}

// file returns the whole configuration as YAML shows it.
func (l *Loaded) file() pairs {
	return l.assemble((*Loaded).fileTree, func(e OutboxEntry) pairs {
		return e.shown((*Loaded).fileTree).withResets(nil, e.shared, e.merged)
	})
}

// withResets adds the nulls with which an entry returns shared keys to their defaults.
func (p pairs) withResets(path []string, shared, merged *node) pairs {
	for _, f := range shared.fields {
		switch at, own := append(slices.Clip(path), f.key), merged.get(f.key); {
		case own == nil:
		case own.kind == kindNull && f.value.kind != kindNull:
			p = p.edit(at, func(any) any { return nil })
		default:
			p = p.withResets(at, f.value, own)
		}
	}
	return p
}

// edit replaces the value at a path, and adds the keys that are missing. It leaves the inside of an inline value alone.
func (p pairs) edit(path []string, replace func(old any) any) pairs {
	i := slices.IndexFunc(p, func(f pair) bool { return f.key == path[0] })
	if i < 0 {
		i, p = len(p), append(p, pair{path[0], pairs{}})
	}
	if len(path) == 1 {
		p[i].value = replace(p[i].value)
	} else if below, ok := p[i].value.(pairs); ok {
		p[i].value = below.edit(path[1:], replace)
	}
	return p
}
