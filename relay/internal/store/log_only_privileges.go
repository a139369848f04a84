package store

import (
	"context"
	"errors"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// withOtherPrivileges adds to a permission error what else the first start needs, so that one round of GRANTs is enough.
func withOtherPrivileges(ctx context.Context, cfg *Target, table *parked.Table, role Role, err error) error {
	if setup := diagnosis.As(err); setup == nil || setup.Kind != diagnosis.Permission || role != Check && role != Relay {
		return err
	}
	others := []error{table.CheckPrivileges(ctx)}
	if cfg.Relay.Snapshot != config.SnapshotNever {
		others = append(others, table.CheckOutbox(ctx))
	}
	if role == Relay { // doctor checks the log itself
		if log, unopened := ChangeLog(ctx, cfg, nil); unopened == nil {
			others = append(others, log.Check(ctx, true))
			_ = log.Close()
		}
	}
	for _, other := range others {
		if setup := diagnosis.As(other); setup != nil && !strings.Contains(diagnosis.As(err).Fix.String(), setup.Fix.String()) {
			err = preflight.Join(err, other)
		}
	}
	return err
}

// parkedTablesMissing is the error of a command that does not create the tables. For doctor, which checks on the
// relay's behalf, it includes the GRANTs.
func parkedTablesMissing(ctx context.Context, cfg *Target, table *parked.Table, role Role, names []string) error {
	missing := diagnosis.NotFound.New("table "+strings.Join(names, ", "), "does not exist or is not accessible").
		Say("start a relay, or run with this configuration: ").Run("postrider schema apply")
	if role != Check {
		missing.Fix = missing.Fix.Say("\nif that is denied, ").Then(db.ApplyAsAdministrator)
		return missing
	}
	if denied := diagnosis.As(table.CheckPrivileges(ctx)); denied != nil {
		missing.Fix = denied.Fix
	}
	return preflight.Join(missing, checkSnapshotAccess(ctx, cfg, table))
}

// checkSnapshotAccess fails if the first start is still to come, and may not read the rows for its snapshot.
func checkSnapshotAccess(ctx context.Context, cfg *Target, table *parked.Table) error {
	if seq, _, _ := table.State(ctx); seq > 0 || cfg.Relay.Snapshot == config.SnapshotNever {
		return nil
	}
	if err := table.CheckOutbox(ctx); db.Denied(err) {
		return err
	}
	return nil
}

// explainHidden replaces an error about the parked tables if the user cannot even see the outbox table. The checks
// cannot run then, so the remedies list all that the mode needs.
func explainHidden(ctx context.Context, cfg *Target, err error) error {
	if !unreadable(err) && !db.Denied(err) {
		return err
	}
	_, denied := table.Describe(ctx, drivers.Connect, Options(cfg, Read))
	hidden, ok := errors.AsType[*db.HiddenError](denied)
	if !ok {
		return err
	}
	if !cfg.LogOnly() {
		return denied
	}
	log, denied := ChangeLog(ctx, cfg, nil)
	if denied == nil {
		denied = log.Check(ctx, true)
		_ = log.Close()
	}
	setup := diagnosis.As(denied)
	if setup == nil || setup.Kind != diagnosis.Permission {
		return err
	}
	setup.Fix = setup.Fix.Say("\n").Then(parked.Remedies(hidden, cfg.Outbox.Table))
	return setup
}
