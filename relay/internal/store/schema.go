package store

import (
	"context"
	"database/sql"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/schema"
)

// SchemaPlan is the tables that a configuration needs: a layout or a mapped table's companion, and in log-only mode
// the parked tables.
type SchemaPlan struct {
	schema.Layout
	logOnly       *config.Config      // nil if no parked tables are needed
	ParkedOnly    bool                // the outbox table is the application's
	companion     *event.StoreOptions // of a polled table that may need one
	companionOnly bool                // that table is the application's
}

// PlanSchema leaves the Layout to the caller, who sets it if Standard is true.
func PlanSchema(cfg *config.Config, d outbox.Dialect, partitioned bool, only []schema.Part) (p SchemaPlan, err error) {
	switch table := cfg.Table(); {
	case slices.Contains(only, schema.Inbox):
	case cfg.LogOnly() && dialects.For(d).Parking() == nil:
		return p, Tail.refusal()
	case cfg.LogOnly() && partitioned:
		return p, Partition.refusal()
	case cfg.LogOnly():
		p.logOnly, p.ParkedOnly = cfg, !table.Own
	case !table.Own || mapping.Extended(table):
		p.companion = &event.StoreOptions{URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Relay: "schema", Table: table, Claim: event.ClaimLanes, Lanes: 1}
		p.companionOnly = !table.Own
	}
	return p, nil
}

// Standard reports whether the plan includes Postrider's standard tables.
func (p SchemaPlan) Standard() bool { return !p.ParkedOnly && !p.companionOnly }

// ignoreSetup drops the error of a table that is missing, unreadable or unlike its mapping, since the standard tables
// do not depend on it.
func ignoreSetup(err error) error {
	if setup := diagnosis.As(err); setup != nil && setup.Kind != diagnosis.Unreachable {
		return nil
	}
	return err
}

// Print returns the SQL.
func (p SchemaPlan) Print(d outbox.Dialect, only ...schema.Part) (string, error) {
	if p.companionOnly {
		return p.printCompanion(d), nil
	}
	if p.ParkedOnly {
		return parked.Print(d, p.logOnly.Outbox.Table), nil
	}
	text, err := p.Layout.Print(d, only...)
	if p.logOnly != nil {
		text += "\n" + parked.Print(d, p.logOnly.Outbox.Table)
	} else if p.companion != nil {
		text += "\n" + p.printCompanion(d)
	}
	return text, err
}

func (p SchemaPlan) printCompanion(d outbox.Dialect) string {
	return "-- The retry state of events that fail. The outbox table is not altered.\n" + table.CompanionDDL(d, p.companion.Table.Name) + ";\n"
}

// Apply creates what is missing, and returns its names.
func (p SchemaPlan) Apply(ctx context.Context, db *sql.DB, d outbox.Dialect, only ...schema.Part) (applied []string, err error) {
	if p.companionOnly {
		return table.CreateCompanion(ctx, drivers.Connect, *p.companion)
	}
	if !p.ParkedOnly {
		if applied, err = p.Layout.Apply(ctx, db, d, only...); err != nil {
			return nil, err
		}
	}
	if p.companion != nil {
		created, err := table.CreateCompanion(ctx, drivers.Connect, *p.companion)
		if setup := diagnosis.As(err); setup != nil && table.AboutCompanion(setup) {
			return applied, err
		}
		return append(applied, created...), ignoreSetup(err)
	}
	created, err := p.onParked(ctx, (*parked.Table).Create)
	return append(applied, created...), err
}

// Status reports what is missing.
func (p SchemaPlan) Status(ctx context.Context, db *sql.DB, d outbox.Dialect, only ...schema.Part) (state schema.State, err error) {
	if p.companionOnly {
		missing, err := table.MissingCompanion(ctx, drivers.Connect, *p.companion)
		return schema.State{Missing: append([]string{}, missing...)}, err
	}
	if state.Missing = []string{}; !p.ParkedOnly {
		if state, err = p.Layout.Status(ctx, db, d, only...); err != nil {
			return state, err
		}
	}
	if p.companion != nil {
		missing, err := table.MissingCompanion(ctx, drivers.Connect, *p.companion)
		state.Missing = append(state.Missing, missing...)
		return state, ignoreSetup(err)
	}
	missing, err := p.onParked(ctx, (*parked.Table).Missing)
	state.Missing = append(state.Missing, missing...)
	return state, err
}

func (p SchemaPlan) onParked(ctx context.Context, f func(*parked.Table, context.Context) ([]string, error)) ([]string, error) {
	if p.logOnly == nil {
		return nil, nil
	}
	table, err := OpenParked(ctx, NewTarget(p.logOnly))
	if err != nil {
		return nil, err
	}
	defer func() { _ = table.Close() }()
	return f(table, ctx)
}
