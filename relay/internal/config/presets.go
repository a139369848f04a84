package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// DefaultPreset is the product's own table, as `postrider schema apply` makes it.
const DefaultPreset = "postrider"

const debeziumPreset = "debezium"

// Presets lists the names that outbox.preset takes.
func Presets() []string { return slices.Sorted(maps.Keys(mapping.Presets)) }

func (o *Outbox) startFrom(p mapping.Preset) {
	o.Table, o.Columns, o.States, o.OrderBy, o.OnSent = p.Name, p.Columns, p.States, p.OrderBy, p.OnSent
}

// presetDefaults sets the parts of the preset that depend on other keys.
func (l *Loaded) presetDefaults() {
	o := &l.Outbox
	if name := mapping.Presets[o.Preset].PostgresName; name != "" && !l.Origin("outbox.table").given() && strings.HasPrefix(l.DatabaseURL(), "postgres") {
		o.Table = name
	}
	if o.Preset == mapping.NoPreset && o.Columns.EventID == "" {
		o.Columns.EventID = o.Columns.ID
	}
	if l.Relay.AfterSend != "mark" && !l.Origin("outbox.on_sent").given() {
		o.OnSent = nil
	}
	l.debeziumDefaults()
}
