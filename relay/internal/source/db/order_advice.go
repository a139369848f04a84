package db

import (
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// OrderAdvice describes a table whose order columns do not tell all events apart.
type OrderAdvice struct {
	mapping.Catalog
	Dialect     Dialect
	Counter     string // a column that the database numbers already, or ""
	Partitioned bool   // only looked up on PostgreSQL
}

// Remedy says how to publish in order while polling.
func (a OrderAdvice) Remedy() string {
	if a.Counter != "" {
		return "to use the order of insertion, set outbox.order_by: " + a.Counter
	}
	column := "seq"
	for n := 2; a.Find(column) != ""; n++ {
		column = fmt.Sprint("seq", n)
	}
	add := a.Dialect.AddCounter(a.Table, column, a.Partitioned)
	if add == "" {
		return "to keep the order, set outbox.order_by to a sequence number that the service writes"
	}
	return fmt.Sprintf("to record the order, run %s; that rewrites the table, blocks writers meanwhile, and numbers existing rows arbitrarily, "+
		"so wait until those are sent and then set outbox.order_by: %s", add, column)
}
