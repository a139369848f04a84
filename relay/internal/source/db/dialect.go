package db

import (
	"context"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// Dialect is one database's SQL. An expression that is given a Ref refers to the outbox table by the alias t.
type Dialect interface {
	Traits() Traits
	values
	times
	rowIDs
	statements
	copying
	diagnostics
}

// EngineOf returns the database of a normalized URL, with MariaDB as MySQL, or "".
func EngineOf(url string) outbox.Dialect {
	switch scheme, _, _ := strings.Cut(url, ":"); scheme {
	case "postgres", "postgresql":
		return outbox.Postgres
	case "mysql", "mariadb":
		return outbox.MySQL
	case "sqlite":
		return outbox.SQLite
	}
	return ""
}

// Traits are the differences between databases that are not a matter of spelling.
type Traits struct {
	Embedded        bool // a file with one writer at a time, and no users, partitions or change log; its size covers all tables
	Untyped         bool // any column can hold a value of any type
	NumericFlags    bool // a boolean or bit compares with numbers, not with text
	NullsLast       bool // in ascending order
	RangeLocks      bool // deleting a range of ids also locks rows that others are inserting
	MarksNeedStatus bool // a plain table without a status column is never updated
	PadsRows        bool // Postrider's own table has a padding column, which marking a row as sent empties
	HidesTables     bool // to a user without a privilege on it, a table looks as if it did not exist
	CompositeIDs    int  // how many of them one statement can look up without a scan; 0 for as many as simple ids
}

type values interface {
	Quote(name string) string
	Literal(text string) string
	BytesLiteral(hex string) string
	// Value is a text as a literal of the column's type.
	Value(c Ref, text string) string
	// Param is the placeholder for the argument with this number, from 1.
	Param(n int) string
	Kind(c Column) Kind
	AsText(expr string) string
	// Raw reads a binary column as bytes and any other as text.
	Raw(c Ref) string
	// Text is Raw, except that it formats a column that is declared for binary UUIDs.
	Text(c Ref) string
	// EventID is Text for the column of event ids, where any 16 bytes are a UUID.
	EventID(c Ref) string
	Contains(expr, part string) string
	// FitInteger limits a count to what the column holds.
	FitInteger(c Ref, expr string) string
	// FitText cuts a text to the column's character set.
	FitText(c Ref, expr string) string
	// SortLiteral is the expression that renders a column's value as an SQL literal, or as the word NULL.
	SortLiteral(c Ref) string
	// IsSortLiteral reports whether a text is exactly one literal of a form that SortLiteral produces.
	IsSortLiteral(text string) bool
}

// In SQL, every time is converted to and from microseconds since 1970.
type times interface {
	// Now is the database's clock.
	Now() string
	// BoundNow is Now in a form that the planner can evaluate, for a bound of an index scan.
	BoundNow() string
	// Micros reads a time column. It is NULL for a value that is not a time.
	Micros(c Ref) string
	// EventMicros is Micros for the time in a record, which must be the one that the log readers find.
	EventMicros(c Ref) string
	// Time converts microseconds to what the column stores. format is nil for a column with a time type.
	Time(c Ref, format *TimeFormat, micros string) string
	// RFC3339 formats a time column of Postrider's own tables.
	RFC3339(column string) string
	// DaysAgo is a time to compare with such a column.
	DaysAgo(days int) string
}

// TimeFormat is how a column without a time type stores a time.
type TimeFormat struct {
	Digits int  // of an epoch number: 10 for seconds, 13, 16 or 19 for finer units; 0 for text
	ISO    bool // 2026-01-05T10:00:00.000Z rather than 2026-01-05 10:00:00.000
}

// rowIDs implements the format that rowid.go describes.
type rowIDs interface {
	RowID(key []Ref) string
	// RowsIn is the condition for the given rows, in a form that the key's index serves. It ignores ids that the table
	// cannot have, such as those in progress records from before a change of the mapping.
	RowsIn(key []Ref, rows []event.RowID) string
	// IDValues returns the literals of a row id's columns, or nil if no row can have that id.
	IDValues(key []Ref, row event.RowID) []string
	// IDTime is the expression that respells a time from a row id in UTC.
	IDTime(c Ref, text string) string
	// Digest is an integer hash of the columns that is the same in every session.
	Digest(columns []Ref) string
	// Tag is a short text that stands for a column's value in every session.
	Tag(c Ref) string
}

// Table names are quoted. Where one comes in parts, they are not.
type statements interface {
	// AddCounter returns the statement that adds a column which the database numbers, or "" if it cannot. The service's INSERTs
	// must work unchanged afterwards.
	AddCounter(table, column string, partitioned bool) string
	// StorageQuery returns the query for a text that changes when a table is recreated, and may change when it is rebuilt.
	// Only a database with a change log needs one.
	StorageQuery(table []string) string
	// ForceIndex is the hint, after a table's alias, that rules out a scan; "" if none is needed.
	ForceIndex(name string) string
	// ShareLock ends a SELECT, so that it leaves out the rows that open transactions have changed or locked. It is "" if
	// the database has no row locks.
	ShareLock() string
	// Delete starts a DELETE, up to its WHERE.
	Delete(table, hint string) string
	// DeleteIDs deletes the rows with these integer ids that meet a condition.
	DeleteIDs(from, id string, ids []string, condition string) (statement string, args []any)
	// BindID is an integer in a statement that will be run with many of them.
	BindID(args *[]any, id string) string
	// Upsert ends an INSERT, so that it replaces the columns of a row with the same key.
	Upsert(key string, columns ...string) string
	// LookupJoin is the outer join that looks up each row in a small table c, by its primary key.
	LookupJoin(table, on string) string
	// KeyType is the type of a primary key that compares byte by byte. TableOptions ends a CREATE TABLE.
	KeyType() string
	TableOptions() string
	// CreateIndex is advice that ends in a statement. name need not be unique in the schema, unlike uniqueName.
	CreateIndex(name, uniqueName, table string, columns []string) diagnosis.Text
	// IndexTerm is a column in CreateIndex.
	IndexTerm(c Column) string
	// TableExists returns a row if the table exists, and causes no error in the server's log otherwise.
	TableExists(parts []string) string
	// Tables lists, in the column name, the tables in the schema of a table.
	Tables(parts []string) string
	// Unused returns a row if a table that the user may not read has certainly never had rows.
	Unused(table string) string
	// CurrentUser is an expression, and Grantee quotes its value for GRANT.
	CurrentUser() string
	Grantee(user string) string
	// GrantSchema is the expression that a GRANT must qualify a table's name with, or "". A MySQL administrator's session
	// may have no database selected.
	GrantSchema() string
	// Parking is nil if the database has no change log.
	Parking() *Parking
}

// Parking is the SQL for the tables of log-only mode.
type Parking struct {
	MaxRowBytes string // the query for the size of the largest row that can be inserted, if that is a setting

	Session                  string // starts a durable transaction that the server ends if the client freezes
	LockCreation             string // keeps two sessions from creating the tables at once; may be ""
	MayCreate                string // the query for whether the user may create tables in a schema ("" is the default); may be ""
	Serial, Bytes, Time, Now string
	StatementTime            string // Now as it was when the statement began, which can bound an index scan
	Headers                  string // the column's type
	TextHeaders              bool   // it takes only valid text
	InlineIndexes            string // in CREATE TABLE; if "", the indexes are created separately
	ExplicitID               string // after the column list of an INSERT that sets the id
}

// copying reads and writes whole rows without loss, for archives.
type copying interface {
	// StoredColumns reads the table's current columns, mapped or not.
	StoredColumns(ctx context.Context, query Query, table string) ([]StoredColumn, error)
	// Export returns the expressions for a column's value and for its storage class, which is "" in a typed column.
	Export(c StoredColumn) (value, class string)
	// Import adds an exported value to args and returns its placeholder. c must come from the database.
	Import(args *[]any, c StoredColumn, value *string, class string) string
	// Matching is the condition that the columns equal one of the lists of placeholders.
	Matching(columns []string, rows [][]string) string
	// Insert is the statement that inserts exported rows with their ids, and never replaces a row.
	Insert(table string, columns []string, rows [][]string) string
	// ReserveID keeps the database from giving writers an id up to this one.
	ReserveID(ctx context.Context, query Query, exec Exec, table, column string, id int64) error
	// LacksPartition reports whether the table is partitioned by the column and has no partition for the id.
	LacksPartition(ctx context.Context, query Query, table, column string, id int64) (bool, error)
}

// StoredColumn is a column in an archive's header.
type StoredColumn struct {
	Name      string `json:"name"`
	Type      string `json:"type"`
	Nullable  bool   `json:"-"`
	Generated bool   `json:"-"` // from other columns
}

type diagnostics interface {
	// OpenTransactions lists the oldest ones that have reached an age. hidden says why the list may be incomplete.
	OpenTransactions(ctx context.Context, query Query, age time.Duration) (found diagnosis.List, hidden string, err error)
	// UnreadSlots lists what makes the server retain more than maxBytes of log, and with ours, any such slot of Postrider's.
	UnreadSlots(ctx context.Context, query Query, maxBytes int64, ours bool) (diagnosis.List, error)
	// Failover reports the settings under which promoting a standby would lose or repeat events, or lose the log position
	// if there is one. notes are about choices, such as asynchronous replication. Without a standby it reports nothing.
	Failover(ctx context.Context, query Query, hosts []Standby, position bool) (problems diagnosis.List, notes []diagnosis.Text, err error)
	// LogRetention reports what may discard the change log before the relay has read it. notes state limits that look safe,
	// and risks that this user cannot check.
	LogRetention(ctx context.Context, query Query) (problems diagnosis.List, notes []diagnosis.Text, err error)
	// IDRange reports an integer id that is close to its limit.
	IDRange(ctx context.Context, query Query, table, column string) (diagnosis.List, error)
	// Counter reads the counter that numbers a column, as it is now.
	Counter(ctx context.Context, query Query, table, column string) (Counter, error)
	// HiddenCascades returns a warning if the user lacks the privileges to see what a DELETE cascades to.
	HiddenCascades(ctx context.Context, query Query, table, user string) diagnosis.Text
	// Explain starts a statement that returns a query's plan, with any row estimates as JSON.
	Explain() string
	Inbox() InboxQueries
}

// Standby is a host of the database URL. It may turn out to be the primary.
type Standby struct {
	Host  string
	Query Query
}

// InboxQueries inspect a consumer's tables.
type InboxQueries struct {
	Tables, UniqueKeys string // these count the readable tables, and the unique keys that include event_id
	OldestFirst        string // ORDER BY, if an index serves it
}
