package app

import (
	"context"
	"errors"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/table/mapped"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
	"github.com/postrider/postrider/relay/sqlite"
)

// Store is what every database package offers: the poller's half, the operator's half, and what it
// noticed while it looked at the table.
type Store interface {
	relay.Store
	relay.Admin
	// Notices are facts about the table worth a line at start, such as a column type that rewrites
	// payloads.
	Notices() []string
	// Identity names database and table wherever they are reached from.
	Identity(ctx context.Context) (string, error)
}

// OpenStore opens the configured table once and checks it. A server that does not answer is a
// *relay.SetupError of kind SetupUnreachable; OpenStore does not wait for it.
// With relay.after_send: leave it opens the table of parked events instead, and creates it if necessary.
func OpenStore(ctx context.Context, cfg *config.Config) (Store, error) {
	return openStore(ctx, cfg, false)
}

// LookStore is OpenStore for those who only look: SELECT is all the right that it asks for.
func LookStore(ctx context.Context, cfg *config.Config) (Store, error) {
	return openStore(ctx, cfg, true)
}

func openStore(ctx context.Context, cfg *config.Config, readOnly bool) (Store, error) {
	o := storeOptions(cfg, readOnly)
	if cfg.LogOnly() {
		return openParkedStore(ctx, o)
	}
	store, err := opened(mapped.OpenIfNeeded(ctx, o))
	if errors.Is(err, mapped.ErrNotNeeded) {
		store, err = openTable(ctx, o)
	}
	if err != nil || readOnly {
		return store, err
	}
	table := store.(retention.Table).SQL()
	if err = parked.CheckReleased(ctx, table); err == nil && cfg.Relay.AfterSend == "delete" {
		err = table.CheckCascade(ctx)
	}
	if err != nil {
		_ = store.Close()
		return nil, err
	}
	return store, nil
}

func storeOptions(cfg *config.Config, readOnly bool) relay.StoreOptions {
	return relay.StoreOptions{
		URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Relay: cfg.Relay.Name, Table: cfg.Table(), Claim: cfg.Relay.Claim,
		Lanes: int32(cfg.Relay.Lanes), ReadOnly: readOnly,
		OnDead: cfg.Relay.Retry.OnDead, ClaimTimeout: cfg.Relay.ClaimTimeout,
	}
}

func openTable(ctx context.Context, o relay.StoreOptions) (Store, error) {
	scheme, _, _ := strings.Cut(o.URL, ":")
	switch scheme {
	case "postgres", "postgresql":
		return opened(postgres.Open(ctx, o))
	case "mysql", "mariadb":
		return opened(mysql.Open(ctx, o))
	case "sqlite":
		return opened(sqlite.Open(ctx, o))
	}
	return nil, unknownScheme()
}

// unknownScheme quotes nothing: in a malformed URL, the text before the first colon can hold a password.
func unknownScheme() error {
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "database.url",
		Reason: "invalid or unsupported URL", Fix: "use postgres://, mysql://, mariadb:// or sqlite:"}
}

// opened keeps a nil *Store from becoming a Store that is not nil.
func opened[S Store](s S, err error) (Store, error) {
	if err != nil {
		return nil, err
	}
	return s, nil
}
