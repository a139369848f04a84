// Package pgtable passes the PostgreSQL store's connection settings and table inspection to the WAL reader.
package pgtable

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Access reaches a database as the store does.
type Access struct {
	Config  *pgx.ConnConfig
	Charset *Charset
	Pooled  bool // the connection goes through a pooler
	// Explain turns a failure to connect into a Diagnosis.
	Explain func(context.Context, error) error
	// Describe checks a table's columns. Unlike the store, it needs no ordered id, status or write privilege.
	Describe func(context.Context, *pgx.Conn, event.Table) (*Table, error)
}

// Table is an outbox table as the catalog describes it.
type Table struct {
	OID         uint32
	Name        string // quoted, with its schema
	User        string // the current role, quoted
	Mapping     *mapping.Log
	Zone        string // of timestamps without a time zone
	Integer     func(column string) bool
	RowSecurity bool // policies apply to User
}
