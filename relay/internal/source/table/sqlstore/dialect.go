package sqlstore

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// Admin implements event.Admin. A store builds one for each call; it is not safe for concurrent use.
type Admin struct {
	Dialect
	Indexes
	Columns  event.Columns // resolved
	States   event.States  // as SQL literals; "" for a state that the column cannot hold
	SkipDead bool          // dead rows do not block their key
	// Remembered lists the failed and dead rows of a table without a status column.
	Remembered map[event.State][]string

	// Query and Exec run one statement, within the statement timeout. Exec returns the number of rows changed.
	Query func(ctx context.Context, query string, args ...any) ([]db.Row, error)
	Exec  func(ctx context.Context, query string, args ...any) (int64, error)

	Engine       string // "postgres", "mysql" or "sqlite"
	AllowCascade bool
	ZoneAssumed  bool // created_at has no time zone, and nothing declares one

	// Only retention uses this group, and only a store's SQL method sets it.
	User      string                     // MySQL: quoted for GRANT
	ReusesIDs bool                       // deleting the last row may make its id available again
	Instant   func(column string) string // PostgreSQL: the column as timestamptz, which compares faster than Micros
	SQLState  func(error) string

	// IDCounter is nil unless the event ids are the numbers that the database gives to rows. Only a store's SQL method sets it.
	IDCounter func(context.Context) (db.Counter, error)

	// ReadArchived fills in an event's fields, times and receipt. Only a store's SQL method sets it.
	ReadArchived func(context.Context, ArchivedRow) (event.EventRow, error)

	// Decode, if set, converts a scanned event from its SQL text to what the relay publishes.
	Decode func(*event.Event)
	// Encode, if set, does the reverse for a filter.
	Encode func(event.Filter) event.Filter

	// Mapped is the layout of a table that is not plain.
	Mapped Mapped

	rare       string // cached by rareSource
	descending bool   // list the newest rows first
}

// ArchivedRow returns a column's value as db.Dialect has exported it, or nil for NULL. isBlob is SQLite's storage class.
type ArchivedRow func(column string) (value []byte, isBlob bool)

// Dialect holds the SQL fragments for one table. Its functions take unquoted column names. The store fills in Name, Param
// and Quote from the catalog and db.Dialect, and the layout or the driver's plan fills in the rest.
type Dialect struct {
	Name    string // the table, quoted
	Table   string // the same as a FROM item; an alias, if any, is t
	Row     string // event.RowID: an integer, unless Admin.Mapped is set
	ID      string // Row without a cast, if it has one
	Key     string // the ordering key
	EventID string // as text, with its prefix
	Payload string
	Tag     string // event.Event.Tag, or NULL
	Now     string // in microseconds since 1970

	// Is has the conditions of a plain table. The next three fields repeat some of them.
	Is       state.Conditions
	Due      string                  // condition: next_retry_at is not in the future
	Failed   string                  // condition: holds for every failed row, and an index may serve it
	Never    string                  // next_retry_at of a dead row; "" leaves it unchanged
	ExtraSet func(set string) string // optional: completes the SET list of an UPDATE
	Contains string                  // the function (text, substring) that returns a position

	Param  func(n int) string // nil for "?"
	Quote  func(column string) string
	Text   func(column string) string // NULL for ""
	Micros func(column string) string // a time in microseconds since 1970; NULL if it is not finite
	Clock  func(column string) string // the current time as the column stores it
	// Compare is Layout.CompareTime.
	Compare func(column, operator string, micros int64) string
	// RowIDs, if set, compares Row with a parameter, so that a statement can be prepared once.
	RowIDs   func(ids []string, bind func(any) string) string
	EventIDs func(ids []string, bind func(any) string) string
	// PrependError is last_error with the note in front, cut to fit the column.
	PrependError func(note string) string
}

// Indexes says how to find rows without reading the sent ones. Sources are FROM items with any index hint.
type Indexes struct {
	IDSource   string // for lookups by row id; defaults to Dialect.Table
	NewSource  string // for new rows
	RareSource string // for claimed, failed and dead rows
	RareOrder  string // ORDER BY for RareSource; defaults to Dialect.Row
	// DueSource, if set, returns a source of the new rows that are due or dated ahead. It reads about limit rows at most.
	DueSource func(limit int) string
	// StatusSource has an index ordered by status over all rows; "" if there is none.
	StatusSource string
	// Version, if set, returns a text that stays the same only while no row is written, or "" if that is unknown.
	Version func(context.Context) string
	// StatusChecked means that a constraint rules out unknown status values.
	StatusChecked bool
	// Window returns a source of the limited range of rows in which the backlog starts. It stands in for an
	// empty NewSource, and finds the rows that Partial leaves out.
	Window func(ctx context.Context, rows int) string
	// Partial is the predicate of RareSource's index, if it has one. Star then selects all columns and Dialect.Row.
	Partial, Star string
	// KeyTerm is what an index must hold to serve a filter by key; "" if none can.
	KeyTerm string
	// TimeTerm, if set, is the same for a filter on a time column. The default is the column.
	TimeTerm func(column string) string
	// ScheduleIndex is the statement for an index that keeps reads short beside many scheduled rows; nil if none is missing.
	ScheduleIndex diagnosis.Text
	// IndexTerms, if set, completes the column list of an index on an expression.
	IndexTerms func(expr string) []string
}
