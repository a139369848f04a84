package db

import "strings"

// StorageQuery returns the query for a text that changes when a table is recreated, and may change when it is rebuilt. It is for
// the databases that have a change log.
func StorageQuery(d Dialect, table []string) string {
	if p, ok := d.(postgres); ok {
		return "SELECT concat(oid, '/', relfilenode) FROM pg_class WHERE oid = " + p.regclass(table)
	}
	_, from, _ := strings.Cut(d.TableExists(table), " FROM ")
	return "SELECT concat(coalesce(UNIX_TIMESTAMP(create_time), 0)) FROM " + from
}
