package store

import (
	"context"
	"errors"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/lineage"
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

// Recognizes reports whether outbox.name is bound to the table, and the table still has the row that was published last. That
// is stricter than a relay, which also starts under a free name or on an emptied table. It changes nothing.
func Recognizes(ctx context.Context, cfg *Target, q Queue) (bool, error) {
	site, err := NewSite(ctx, cfg, q, nil)
	if err != nil {
		return false, err
	}
	survey, err := surveyGroup(ctx, cfg, site, lineage.Start, true, nil)
	d := survey.Decision
	switch {
	case d.Refusal != nil:
		return false, nil
	case err != nil, d.Bound.Origin == nil:
		return false, err
	case d.Relation != lineage.Same && !mayBeRestart(d.Bound, site.Binding()):
		return false, nil
	case d.Bound.Origin.Last != position.Witness{}:
		return site.Continues(ctx, d.Bound.Origin.Last)
	case d.Relation == lineage.Same:
		return true, nil
	}
	// This server was restarted, or is another at the same address, such as a port-forward. No row tells which.
	rows, err := q.List(ctx, relay.Filter{Limit: 1})
	return len(rows) == 0, err
}

// mayBeRestart is false for another installation, even if it has the same rows, as the source of a developer's dump does.
// PostgreSQL's is in the table's identity, and the other databases' in the origin.
func mayBeRestart(was, now lineage.Binding) bool {
	return position.SameTable(was.Table, now.Table) && (strings.HasPrefix(now.Table, "PostgreSQL ") || was.Origin.Server == now.Origin.Server)
}
