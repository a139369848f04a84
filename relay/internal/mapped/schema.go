package mapped

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/mapping"
)

// LacksIntegerID reports whether no single integer identifies the table's rows. SQLite's rowid counts as one.
func LacksIntegerID(ctx context.Context, o relay.StoreOptions) (bool, error) {
	db, err := connect(ctx, o)
	if err != nil {
		return false, err
	}
	defer func() { _ = db.Close() }()
	s := newStore(db, o)
	if err := s.resolve(); err != nil {
		return false, err
	}
	return !s.integerID() && (s.Engine != outbox.SQLite || !s.RowIDs), nil
}

// MissingCompanion returns the name of the companion table if relays need it and it does not exist.
func MissingCompanion(ctx context.Context, o relay.StoreOptions) ([]string, error) {
	return missingCompanion(ctx, o, func(s *Store) (bool, error) { return mapping.Extended(o.Table) || s.needed(), nil })
}

// CreateCompanion creates the companion table if relays would use it, and returns its name if it was missing.
// It may run concurrently.
func CreateCompanion(ctx context.Context, o relay.StoreOptions) ([]string, error) {
	return missingCompanion(ctx, o, func(s *Store) (bool, error) {
		if s.hasCompanion = true; !mapping.Extended(o.Table) && !s.needed() {
			return false, nil
		}
		_, failure := s.db.Write(ctx, CompanionDDL(s.Engine, s.Table))
		if err := s.findCompanion(ctx); err != nil || s.hasCompanion {
			return true, err
		}
		return false, &relay.SetupError{Kind: relay.SetupPermission, Thing: "table " + s.companion, Err: failure,
			Reason: fmt.Sprintf("cannot be created: %v", failure), Fix: "use a user who may create tables, or pass on the output of: postrider schema print"}
	})
}

// missingCompanion checks the mapping first, so that a mistyped one leaves nothing behind. If the companion is
// missing, it returns the name when report says so.
func missingCompanion(ctx context.Context, o relay.StoreOptions, report func(*Store) (bool, error)) ([]string, error) {
	db, err := connect(ctx, o)
	if setup := relay.AsSetup(err); setup != nil { // the usual remedy for a missing table is this very command
		setup.Fix = strings.Replace(setup.Fix, "run postrider schema apply", "create it with the application's migrations", 1)
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = db.Close() }()
	s := newStore(db, o)
	if err := s.resolve(); err != nil {
		return nil, err
	}
	if err := s.findCompanion(ctx); err != nil || s.hasCompanion {
		return nil, err
	}
	if ok, err := report(s); err != nil || !ok {
		return nil, err
	}
	return []string{strings.Join(companionParts(o.Table.Name), ".")}, nil
}
