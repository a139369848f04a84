package sqlstore

import (
	"context"
	"crypto/tls"
	"database/sql"
	"net"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// LogTable is what the MySQL store shares with the binlog reader, so that both connect and map rows alike.
type LogTable struct {
	DB      *sql.DB // the caller closes it
	MariaDB bool
	Account string // quoted for GRANT

	Net, Addr      string
	Credentials    func() (user, password string, _ *tls.Config) // call for each connection: they may be rotated
	Dial           func(context.Context) (net.Conn, error)       // to the primary
	TLSOptional    bool
	ConnectTimeout time.Duration

	Schema, Name, Quoted string
	Mapping              *mapping.Log
	Warnings             []string
	Types                map[string]string // full column types by name

	// Snapshot opens a read view, calls opened, and then passes each unsent row to each.
	Snapshot func(ctx context.Context, opened func() error, each func(*event.Event) error) error
	// SnapshotOf is Snapshot for a part of the table.
	SnapshotOf func(ctx context.Context, scope Scope, opened func() error, each func(*event.Event) error) error
	// Demoted reports whether the server is read-only.
	Demoted func(context.Context) (bool, error)
}

// Scope narrows a snapshot, which is then unordered. The zero value is the whole table.
type Scope struct {
	Limit     time.Duration // on the server's work; not 0 if anything else is set
	Table     string        // quoted; "" for the outbox table
	Partition string
	Except    string // quoted: omit the rows that this table has too
}

// FixRenamed is the advice for a missing table whose log has been read. A new, empty table would hide the renamed one.
var FixRenamed = diagnosis.Say("if it was renamed, set outbox.table to its new name, then run: ").Run("postrider lanes reset").Say("\nif it was dropped, restore it")

// Renamed gives that advice if err says that the table does not exist.
func Renamed(err error) error {
	if setup := diagnosis.As(err); setup != nil && setup.Kind == diagnosis.NotFound {
		setup.Fix, setup.Err = FixRenamed, &db.MissingError{Err: setup.Err}
	}
	return err
}
