package pgwal

import (
	"context"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Retained implements cdc.Log. The slot is confirmed only up to a committed checkpoint, and pg_upgrade migrates
// only a slot that has nothing left to send.
func (l *walLog) Retained(ctx context.Context, published, earlier *cdc.Position) (*cdc.Position, error) {
	s, err := l.state(ctx, l.name)
	if err != nil || !s.slotExists || s.invalidated || s.publication == "" {
		return nil, err
	}
	at := position{origin: s.origin, lsn: s.confirmed}.encode()
	current, _ := splitServer(s.server)
	for _, known := range []*cdc.Position{published, earlier} {
		if known == nil {
			continue
		}
		p, err := parsePosition(*known)
		if system, _ := splitServer(p.server); err != nil || system != current {
			continue
		}
		if p.publication != s.publication || known == published && s.confirmed > p.lsn { // The slot has passed over events.
			return nil, nil
		}
		at.Table = known.Table
	}
	return &at, nil
}

// followSlot adopts the slot that the table got under another outbox.name or database name. Neither a slot nor its
// publication can be renamed without losing its changes.
func (l *walLog) followSlot(ctx context.Context) error {
	table, err := outbox.Postgres.QuoteTable(l.options.Table.Name)
	if err != nil {
		return nil //nolint:nilerr // The methods that need the table report it.
	}
	return l.query(ctx, `SELECT coalesce((SELECT slot_name::text FROM pg_replication_slots
		WHERE database = current_database() AND (slot_name = $1 OR slot_name ~ '^postrider_[a-z0-9_]+$' AND EXISTS (
			SELECT FROM pg_publication p JOIN pg_publication_rel r ON r.prpubid = p.oid WHERE p.pubname = slot_name AND r.prrelid = to_regclass($2::text)))
		ORDER BY slot_name <> $1, confirmed_flush_lsn DESC LIMIT 1), $1::text)`, []any{l.name, table}, &l.name)
}
