package run

import (
	"context"
	"database/sql"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/store"
)

// Store is what every database package offers: the poller's half, the operator's half, and what it
// noticed while it looked at the table.
type Store interface {
	event.Store
	event.Admin
	// Notices are facts about the table worth a line at start, such as a column type that rewrites
	// payloads.
	Notices() []string
	// Identity names database and table wherever they are reached from.
	Identity(ctx context.Context) (string, error)
}

// OpenStore opens the configured table once and checks it. A server that does not answer is a
// *event.SetupError of kind SetupUnreachable; OpenStore does not wait for it.
// With relay.after_send: leave it opens the table of parked events instead, and creates it if necessary.
func OpenStore(ctx context.Context, cfg *config.Config) (Store, error) {
	return queueOf(store.Open(ctx, store.NewTarget(cfg), store.Repair))
}

// LookStore is OpenStore for those who only look: SELECT is all the right that it asks for.
func LookStore(ctx context.Context, cfg *config.Config) (Store, error) {
	return queueOf(store.Open(ctx, store.NewTarget(cfg), store.Read))
}

func queueOf(outbox store.Outbox, err error) (Store, error) {
	if err != nil {
		return nil, err
	}
	return outbox.Queue(), nil
}

// FileMode says whether a SQLite file that does not exist is made.
type FileMode string

// The modes.
const (
	CreateFile   FileMode = "rwc"
	ExistingFile FileMode = "rw"
)

// OpenDatabase connects to a database URL for work on tables rather than events. Why it cannot, it says as
// OpenStore does; errors never hold the URL. A context that ended is returned as it is.
func OpenDatabase(ctx context.Context, raw string, mode FileMode) (*sql.DB, error) {
	return store.OpenDatabase(ctx, raw, mode == CreateFile)
}
