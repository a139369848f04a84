// Package db is what shared code knows of a database: a Backend runs statements, and a Dialect supplies the SQL that
// differs between databases. Shared code asks for a fragment or a trait, never for the database's name.
package db

import (
	"context"

	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Backend is a database package's connections, locks and error handling for one table.
type Backend interface {
	Catalog() Catalog

	// Read passes each row to each, as text or bytes and nil for NULL. The values are valid only during that call.
	Read(ctx context.Context, query string, each func(values [][]byte) error) error
	// Write runs the statements in one transaction and returns the number of rows that they matched. An error caused
	// by a row, a trigger or a row lock is a *event.RejectedError that names no rows.
	Write(ctx context.Context, statements ...string) (int64, error)
	// TrustsCounts reports whether a row that Write matched is certain to have changed.
	TrustsCounts(ctx context.Context) (bool, error)
	// Denied reports whether err is a missing privilege.
	Denied(err error) bool
	// PolicyFailed reports whether err may come from evaluating a row security policy, which CheckUnsent explains.
	PolicyFailed(err error) bool

	// CheckServer reports a server or connection that a relay cannot use.
	CheckServer(ctx context.Context) error
	// CheckValue returns why a constraint or the type of a column rejects a value, or "".
	CheckValue(ctx context.Context, column, value string) (string, error)
	// CheckUnsent checks that the row security policies show the unsent rows. It must precede Ready.
	CheckUnsent(ctx context.Context, idColumn string, unsent Unsent) (warnings []string, err error)
	// CheckMoved is primary.Moves.Check. It follows each read of events.
	CheckMoved(busy bool) error
	// Ready fails while the table lock is lost or row security hides rows. Unless fresh, it may reuse a recent answer.
	Ready(ctx context.Context, fresh bool) error

	// Acquire takes the table lock, as event.Store specifies. Its name must never change, because relays of different releases share it.
	Acquire(ctx context.Context, standby func(holder string)) (lost <-chan struct{}, err error)
	// Identity names the table, the same from every address and after a failover. It is stored in Kafka: see package position.
	Identity(ctx context.Context) (string, error)
	// Server tells database servers apart where Identity cannot.
	Server() position.Server
	// AwaitStandby is that of event.Store.
	AwaitStandby(ctx context.Context) error
	// StandbyWait returns event.Fetched.AwaitStandby for all that was read since the last call. It makes no request.
	StandbyWait() func(context.Context) error
	// LockRetention takes the lock that lets one process prune the table. It returns nil if another holds it.
	LockRetention(ctx context.Context) (*Lock, error)
	TableBytes(ctx context.Context) (int64, error)
	Close() error
}

// NoRowSecurity is embedded by the Backend of a database without row security.
type NoRowSecurity struct{}

// PolicyFailed implements Backend.
func (NoRowSecurity) PolicyFailed(error) bool { return false }

// CheckUnsent implements Backend.
func (NoRowSecurity) CheckUnsent(context.Context, string, Unsent) ([]string, error) { return nil, nil }

// Unsent describes the rows that a relay must be able to see.
type Unsent struct {
	Condition string   // on alias t
	Marker    string   // the column that tells them from sent rows
	Values    []string // the SQL literals that it can hold in them, if they can be listed
	SentAt    string   // a column that is NULL until a row is first sent, or ""
}

// Lock is a table's retention lock. The server releases it if Ping is not called for 20 seconds.
type Lock struct {
	Ping    func(context.Context) error
	Release func()
}
