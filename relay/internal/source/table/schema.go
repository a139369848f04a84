package table

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// MissingCompanion returns the name of the companion table if relays need it and it does not exist.
func MissingCompanion(ctx context.Context, connect Connect, o event.StoreOptions) ([]string, error) {
	return missingCompanion(ctx, connect, o, func(s *Store) (bool, error) { return s.wantsCompanion(), nil })
}

// CreateCompanion creates the companion table if relays would use it, and returns its name if it was missing.
// It may run concurrently.
func CreateCompanion(ctx context.Context, connect Connect, o event.StoreOptions) ([]string, error) {
	return missingCompanion(ctx, connect, o, func(s *Store) (bool, error) {
		if !s.wantsCompanion() && !s.companionOptional() {
			return false, nil
		}
		_, failure := s.db.Write(ctx, CompanionDDL(s.Engine, s.Table))
		if err := s.findCompanion(ctx); err != nil || s.hasCompanion {
			return true, err
		}
		return false, diagnosis.Permission.New("table "+s.companion,
			fmt.Sprintf("cannot be created: %v", failure)).Wrap(failure).Say("use a user who may create tables, or pass on the output of: ").Run("postrider schema print")
	})
}

// missingCompanion checks the mapping first, so that a mistyped one leaves nothing behind. If the companion is
// missing, it returns the name when report says so.
func missingCompanion(ctx context.Context, connect Connect, o event.StoreOptions, report func(*Store) (bool, error)) ([]string, error) {
	s, err := newStore(ctx, connect, o)
	if missing, ok := errors.AsType[*db.MissingError](err); ok { // The usual remedy is this very command.
		diagnosis.As(err).Fix = missing.Fix(diagnosis.Say("create it with the application's migrations"))
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close() }()
	if err := s.resolve(ctx); err != nil && !o.Table.Own { // columns that the settings name can only be added afterwards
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

func (s *Store) wantsCompanion() bool {
	return s.options.Table.Own && mapping.Extended(s.options.Table) || s.beyondBasic()
}
