package postgres

import "slices"

func (l *layout) isInteger(name string) bool {
	c, _ := l.catalog.column(name)
	return slices.Contains([]string{"int2", "int4", "int8", "xid8"}, c.kind)
}
