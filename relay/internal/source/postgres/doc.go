// Package postgres opens an outbox table on PostgreSQL as an event.Store and event.Admin. It is a driver of the relay's
// one table store, and has what is particular to PostgreSQL: the catalog, locks, poolers, and the SQL of reads and marks.
//
// Package internal/source/postgres/pgscan decides what to read, so that a late commit is neither lost nor overtaken.
package postgres
