package infer

import (
	"context"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

const debezium = "debezium"

// preset reports whether a preset describes the table, and adds the key if the preset has none.
func (in *inference) preset(ctx context.Context) bool {
	catalog := mapping.CatalogOf(in.Table, names(in.columns))
	for _, name := range mapping.MatchingPresets(catalog) {
		if !in.has("outbox.preset") && in.agrees(ctx, name, catalog) {
			in.set("outbox.preset", name, "the table has this preset's columns")
		}
	}
	name := in.value("outbox.preset")
	if name == "" || name == mapping.NoPreset {
		return false
	}
	if cfg, m, err := in.resolve(true); err == nil {
		unused := in.unmapped(m)
		for _, c := range in.columns {
			in.used[c] = in.used[c] || !slices.Contains(unused, c)
		}
		in.presetColumns = m.Columns
		if serial := filter(unused, func(c *column) bool { return c.serial && !in.ignored[c] }); serial != nil && len(m.OrderBy) == 0 &&
			!cfg.LogOnly() && !every(mapEach(m.ID, in.column), isInteger) {
			in.set("outbox.order_by", serial[0].name, "numbered by the database")
		}
	}
	c := mapping.Presets[name].Columns
	if c.MessageKey+c.AggregateID+in.value(columnKeys+"aggregate_id") == "" {
		in.key(c.Payload, c.Headers)
	}
	return true
}

// agrees rejects a table that shares a preset's column names but works differently.
func (in *inference) agrees(ctx context.Context, name string, catalog mapping.Catalog) bool {
	p := mapping.Presets[name]
	m, err := mapping.Resolve(event.Table{Columns: p.Columns}, catalog)
	if err != nil {
		return false
	}
	extra := in.unmapped(m)
	switch {
	case name == debezium:
		return in.dialect != outbox.SQLite && (!in.has("relay.after_send") || in.logOnly()) &&
			!slices.ContainsFunc(extra, func(c *column) bool { return in.mayMark(c) || statusRole.fits(c) || topicRole.fits(c) })
	case name != config.DefaultPreset && !strings.HasPrefix(name, "article-"):
		return true // a framework's column names are distinctive
	case !in.column(m.Columns.ID).serial, name != config.DefaultPreset && len(extra) > 0:
		return false
	case name == config.DefaultPreset && !slices.Contains(in.siblings, "postrider_schema"):
		return false // the preset relies on the indexes that schema apply creates
	}
	status := in.column(m.Columns.Status)
	values := slices.Concat(status.labels, strings.Fields(status.initial))
	for _, s := range in.census(ctx, markers{status: status}, nil) {
		values = append(values, s.value)
	}
	known := []string{p.States.New, p.States.Sending, p.States.Sent, p.States.Failed, p.States.Dead}
	return slices.Contains(values, p.States.New) && every(values, func(v string) bool { return slices.Contains(known, v) })
}
