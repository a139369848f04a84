package sqlstore

import (
	"context"
	"crypto/tls"
	"database/sql"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/mapping"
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
	Mapping              *mapping.Log
	Warnings             []string
	Types                map[string]string // full column types by name

	// Snapshot opens a read view, calls opened, and then passes each unsent row to each.
	Snapshot func(ctx context.Context, opened func() error, each func(*relay.Event) error) error
	// Demoted reports whether the server is read-only.
	Demoted func(context.Context) (bool, error)
}
