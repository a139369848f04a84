package format

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/connect"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	tables "github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/text/column"
)

// newConverter reads the types of the table's columns.
func newConverter(ctx context.Context, cfg *config.Config, shared *share.Set, o registry.Options) (*Converter, error) {
	catalog, err := tables.Describe(ctx, drivers.Connect, event.StoreOptions{
		URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Relay: cfg.Relay.Name, Table: cfg.Table(), Shared: shared,
	})
	if err != nil {
		return nil, err
	}
	return converterFor(cfg, catalog, o)
}

func converterFor(cfg *config.Config, catalog db.Catalog, o registry.Options) (c *Converter, err error) {
	r, columns := &cfg.Record, &cfg.Outbox.Columns
	t := table{Catalog: catalog, modes: connect.Modes(r.Types)}
	c = &Converter{
		record: *r, keySubject: newSubject(r.Key.Subject), valueSubject: newSubject(r.Value.Subject), valueName: record.MustTemplate(r.Value.Name),
		id:      t.field(columns.EventID, "id", cfg.Outbox.EventIDPrefix != ""),
		key:     t.field(cmp.Or(columns.MessageKey, columns.AggregateID), "key", slices.ContainsFunc(cfg.Routes, func(r config.Route) bool { return r.Key != "" })),
		payload: t.field(columns.Payload, "payload", r.Envelope != record.EnvelopeNone),

		partition: t.placement(r.Partition), timestamp: t.placement(r.Timestamp), traceContext: t.placement(r.TraceContext),
	}
	for _, h := range r.Headers.Add {
		c.headers = append(c.headers, t.placement(h.Column))
	}
	for _, f := range r.Value.Fields {
		c.fields = append(c.fields, t.placement(f.Column))
	}
	if len(t.missing) > 0 {
		return nil, diagnosis.Usage.New("table "+catalog.Table, fmt.Sprintf("has no column %q, which the record settings name", t.missing[0])).
			Say(`correct the name, or write "name?" for a column that may be missing`)
	}
	if cfg.SchemaRegistry.URL != "" {
		c.registry, err = registry.New(cfg, o)
	}
	return c, err
}

// table finds the columns that a configuration names.
type table struct {
	db.Catalog
	modes   connect.Modes
	missing []string
}

func (t *table) find(spec string) (db.Column, bool) {
	names := make([]string, len(t.Columns))
	for i, c := range t.Columns {
		names[i] = c.Name
	}
	if i := slices.Index(names, mapping.CatalogOf(t.Table, names).Column(spec)); i >= 0 {
		return t.Columns[i], true
	}
	return db.Column{}, false
}

// field types a record field, which is text unless it is one whole column.
func (t *table) field(spec, name string, computed bool) *connect.Column {
	if def, ok := t.find(spec); ok && !computed {
		return connect.NewColumn(t.Engine, def, t.modes)
	}
	return connect.TextColumn(name)
}

func (t *table) placement(spec string) *placement {
	if spec == "" {
		return nil
	}
	p := &placement{carrier: column.Header(spec)}
	if def, ok := t.find(spec); ok {
		p.Column, p.micros = connect.NewColumn(t.Engine, def, t.modes), t.Engine == outbox.MySQL && def.Type == "timestamp"
	} else if !strings.HasSuffix(spec, "?") {
		t.missing = append(t.missing, spec)
	}
	return p
}

// Inexact lists the columns in the record whose types Debezium may convert differently.
func (c *Converter) Inexact() (names []string) {
	columns := []*connect.Column{c.id, c.key, c.payload}
	for _, p := range slices.Concat(c.headers, c.fields) {
		if !p.absent() {
			columns = append(columns, p.Column)
		}
	}
	for _, col := range columns {
		if col.Inexact && !slices.Contains(names, col.Name) {
			names = append(names, col.Name)
		}
	}
	return names
}

// registryProblems reports TLS files that cannot be used.
func registryProblems(l *config.Loaded) config.Problems {
	if l.SchemaRegistry.URL == "" {
		return nil
	}
	_, err := registry.New(&l.Config, registry.Options{})
	return Problems(l, err)
}
