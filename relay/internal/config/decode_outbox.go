package config

import (
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// commaSeparated reports whether a text key also accepts a list.
func commaSeparated(path string) bool {
	switch path {
	case "outbox.columns.id", "outbox.columns.event_id", "outbox.columns.message_key", "outbox.order_by", "outbox.states.new", "discover.except",
		"database.known_addresses", "http.allowed_hosts", "http.auth.proxy.addresses", "http.auth.proxy.viewers", "http.auth.proxy.operators":
		return true
	}
	return false
}

// values reads a single value or a list of them. A null is returned as nil.
func (d *decoder) values(path string, n *node) []*string {
	items := n.items
	if n.kind != kindList {
		items = []*node{n}
	}
	values := make([]*string, len(items))
	for i, item := range items {
		if item.kind != kindNull {
			d.text(path, item, func(s string) error { values[i] = &s; return nil })
		}
	}
	d.origins[path] = n.origin
	return values
}

func (d *decoder) joined(path string, n *node) string {
	var parts []string
	for _, value := range d.values(path, n) {
		if value == nil {
			value = new(mapping.Null)
		}
		parts = append(parts, *value)
	}
	return strings.Join(parts, ", ")
}

func (d *decoder) columnValues(path string, n *node) event.ColumnValues {
	if n.kind != kindMapping {
		d.add(n, path, "must be a mapping of columns to values, not "+n.kind.String(), "use {column: value}; SQL is not accepted")
	}
	d.origins[path] = n.origin
	if len(n.fields) == 0 {
		return nil
	}
	columns := event.ColumnValues{}
	for _, f := range n.fields {
		columns[f.key] = d.values(join(path, showKey(f.key)), f.value)
	}
	return columns
}

// inline is a mapping that is shown as one value, because its keys are not configuration keys.
type inline pairs

func showColumnValues(columns event.ColumnValues) (out inline) {
	conditions, _ := mapping.Conditions(columns) // Load reports the error
	for _, c := range conditions {
		values := make([]any, len(c.Values))
		for i, v := range c.Values {
			if !v.Null {
				values[i] = v.Text
			}
		}
		if len(values) == 1 {
			out = append(out, pair{c.Column, values[0]})
		} else {
			out = append(out, pair{c.Column, values})
		}
	}
	return out
}
