package store

import (
	"context"
	"errors"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// HasRelay reports whether a relay of any name and mode holds the table. One behind a transaction pooler cannot be seen.
func HasRelay(ctx context.Context, cfg *Target) (bool, error) {
	q, err := openExclusive(ctx, cfg, cfg.Table(), Read)
	if err != nil {
		return false, err
	}
	switch err := acquire(ctx, q, errRelayRunning); {
	case errors.Is(err, errRelayRunning):
		return true, nil
	case err != nil:
		return false, err
	}
	return false, q.Close()
}

// WasBoundHere reports whether outbox.name is bound to the table, at this address and on this server. It changes nothing.
func WasBoundHere(ctx context.Context, cfg *Target, q Queue) bool {
	site, err := NewSite(ctx, cfg, q, nil)
	if err != nil {
		return false
	}
	survey, err := surveyGroup(ctx, cfg, site, lineage.Start, true, nil)
	d := survey.Decision
	return err == nil && d.Refusal == nil && d.Bound.Origin != nil && (d.Relation == lineage.Same || mayBeRestart(d.Bound, site.Binding()))
}

// mayBeRestart is false for another installation, even if it has the same rows, as the source of a developer's dump does.
// PostgreSQL's is in the table's identity, and the other databases' in the origin.
func mayBeRestart(was, now lineage.Binding) bool {
	return position.SameTable(was.Table, now.Table) && (strings.HasPrefix(now.Table, "PostgreSQL ") || was.Origin.Server == now.Origin.Server)
}
