package app

import (
	"context"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc/parked"
)

// openParkedStore opens the table that log-only mode polls and repairs. Unless o is read-only, it creates it.
func openParkedStore(ctx context.Context, o relay.StoreOptions) (Store, error) {
	table, err := parked.Open(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = table.Close() }()
	var missing []string
	if o.ReadOnly {
		missing, err = table.Missing(ctx)
	} else {
		_, err = table.Create(ctx)
	}
	if err != nil {
		return nil, err
	}
	if len(missing) > 0 {
		return nil, &relay.SetupError{Kind: relay.SetupNotFound, Thing: "table " + missing[0], Reason: "does not exist or is not accessible",
			Fix: "start a relay, or run with this configuration: postrider schema apply"}
	}
	o.Table = parked.Mapping(o.Table.Name)
	return openTable(ctx, o)
}

// openParked opens the parked table for the log reader, unless log-only mode would duplicate or strand events.
func openParked(ctx context.Context, cfg *config.Config) (*parked.Table, error) {
	table, err := parked.Open(ctx, storeOptions(cfg, false))
	if err != nil {
		return nil, err
	}
	if err = table.CheckPrivileges(ctx); err == nil {
		err = table.ExcludeMarking(ctx)
	}
	if err == nil {
		err = table.CheckEntry(ctx, cfg.Relay.Snapshot != config.SnapshotInitial)
	}
	if err != nil {
		_ = table.Close()
		return nil, err
	}
	return table, nil
}
