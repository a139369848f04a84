package sqlstore

import (
	"context"
	"crypto/tls"
	"database/sql"
	"time"

	"github.com/postrider/postrider/relay"
)

// LogTable is what the MySQL store shares with the binlog reader, so that both connect and map rows alike.
type LogTable struct {
	DB      *sql.DB // the caller closes it
	MariaDB bool
	Account string // quoted for GRANT

	Net, Addr      string
	Credentials    func() (user, password string, _ *tls.Config) // call for each connection: they may be rotated
	TLSOptional    bool
	ConnectTimeout time.Duration

	Schema, Name, Quoted string
	Columns              relay.Columns     // resolved
	Types                map[string]string // full column types by name

	// Event maps a row, except for its times. A sent or discarded row has StateSent.
	Event func(LogRow) (relay.Event, error)
	// Snapshot opens a read view, calls opened, and then passes each unsent row to each.
	Snapshot func(ctx context.Context, opened func() error, each func(*relay.Event) error) error
	// Demoted reports whether the server is read-only.
	Demoted func(context.Context) (bool, error)
}

// LogRow holds column values as a SELECT would return them.
type LogRow struct {
	ID, EventID, AggregateType, AggregateID, EventType, Topic, Key, Status sql.NullString
	Payload, Headers                                                       []byte
	LastError                                                              string
}
