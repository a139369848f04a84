package db

import (
	"github.com/postrider/postrider/outbox"
)

// Catalog describes a live table.
type Catalog struct {
	Engine   outbox.Dialect
	Table    string  // quoted, with its schema
	User     string  // quoted for GRANT
	Dialect  Dialect // for the table's time zone and encoding
	Zone     string  // PostgreSQL: of timestamps without a time zone
	RowIDs   bool    // SQLite: the table has a rowid
	Columns  []Column
	Indexes  []Index
	Notices  []string
	Warnings []string
}

// Column is a column of a Catalog.
type Column struct {
	Name       string
	Type       string // lower case, without a length
	FullType   string
	Nullable   bool
	Default    string // as the catalog prints it, or ""
	MaxChars   int    // 0 if unlimited
	Charset    string // MySQL
	Generated  bool   // the database numbers it
	AutoUpdate bool   // ON UPDATE CURRENT_TIMESTAMP
	// CachedSequence is the quoted name of the sequence that numbers it, if each session takes a block of numbers (PostgreSQL).
	CachedSequence string
	// LeavesBlocks says that its sequence skips numbers, which an application may fill in (PostgreSQL).
	LeavesBlocks bool
}

// Index is a B-tree index of a Catalog.
type Index struct {
	Name            string
	Columns         []string
	Unique, Partial bool
	Predicate       string // of a partial index, in SQL (PostgreSQL)
}

// Kind is a class of column types.
type Kind int

// The kinds.
const (
	KindOther Kind = iota // has a text form, such as an enum, a decimal or JSON
	KindText
	KindInteger
	KindFlag
	KindUUID
	KindBinary
	KindFloat
	KindInstant   // a time with a zone
	KindLocalTime // a time without one
)

// KindOf classifies a column by the type names of all databases.
func KindOf(c Column) Kind {
	switch c.Type {
	case "int2", "int4", "int8", "tinyint", "smallint", "mediumint", "int", "integer", "bigint":
		return KindInteger
	case "text", "varchar", "bpchar", "char", "citext", "tinytext", "mediumtext", "longtext":
		return KindText
	case "bool", "boolean", "bit":
		return KindFlag
	case "uuid":
		return KindUUID
	case "bytea", "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		return KindBinary
	case "float4", "float8", "float", "double", "real":
		return KindFloat
	case "timestamptz":
		return KindInstant
	case "timestamp", "datetime", "date":
		return KindLocalTime
	}
	return KindOther
}

// Ref is a column as a statement refers to it.
type Ref struct {
	Column
	Kind Kind
	Expr string // NULL for a column that is not mapped
}

// Absent reports whether the column is not mapped.
func (r Ref) Absent() bool { return r.Expr == "NULL" }
