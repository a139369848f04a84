package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/store"
)

// defaultPayload stands in for --payload on PostgreSQL, where a bytea column would misread a string's backslashes.
// An existing table keeps its type, and a new one of a list gets that of its peers, because it has the same writers.
// Without a connection, db is nil and only a discovered tenant has peers.
func (c *cli) defaultPayload(ctx context.Context, db *sql.DB, loaded *config.Loaded, table string) (outbox.ColumnType, error) {
	if db != nil {
		// Applying the schema meets the same error, and explains it better.
		if have, exists, _ := payloadTypeOf(ctx, db, table); exists {
			return have, nil
		}
	}
	var found []outbox.ColumnType
	peers, unread := c.peersOf(ctx, loaded, db != nil)
	for _, peer := range peers {
		have, err := peerPayloadType(ctx, db, loaded, peer)
		if unread = cmp.Or(unread, err); have != "" && !slices.Contains(found, have) {
			found = append(found, have)
		}
	}
	const choose = "choose the new table's type with --outbox NAME --payload TYPE"
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return "", diagnosis.Usage.New("--payload", fmt.Sprintf("is required, because the other tenants have both %s and %s", found[0], found[1])).Say(choose)
	case unread != nil:
		return "", diagnosis.Usage.New("--payload", "is required, because the other tenants cannot be read: "+printable(unread.Error())).Say(choose)
	}
	return outbox.JSON, nil
}

// peersOf returns the other tenants of a discovered outbox's entry, or the other outboxes in a listed one's database.
// It leaves out mapped tables, and tenants that had no table when the command began.
func (c *cli) peersOf(ctx context.Context, loaded *config.Loaded, connected bool) ([]roster.Outbox, error) {
	shared := c.outbox.shared.Load()
	if shared == nil {
		return nil, nil
	}
	isThis := func(o roster.Outbox) bool { return o.Outbox.Name == loaded.Outbox.Name }
	if c.outbox.roster == nil {
		list := roster.New(&shared.Config)
		if listed, _ := list.List(true); !connected && slices.ContainsFunc(listed, isThis) {
			return nil, nil
		}
		list.Discover(ctx)
		c.outbox.roster = list
	}
	all, problems := c.outbox.roster.List(true)
	i := slices.IndexFunc(all, isThis)
	if i < 0 {
		return nil, errors.Join(problems...)
	}
	entry := all[i].Entry
	return slices.DeleteFunc(all, func(o roster.Outbox) bool {
		isPeer := o.Entry == entry && entry != nil || entry == nil && o.StoreURL() == loaded.StoreURL()
		return !isPeer || isThis(o) || o.NoTable || !o.Table().Own
	}), nil
}

// peerPayloadType uses db, the connection of the outbox loaded, if the peer is in the same database.
func peerPayloadType(ctx context.Context, db *sql.DB, loaded *config.Loaded, peer roster.Outbox) (have outbox.ColumnType, err error) {
	if db == nil || peer.StoreURL() != loaded.StoreURL() {
		if db, _, err = connectDatabase(ctx, peer.Loaded, store.ExistingFile); err != nil {
			return "", err
		}
		defer db.Close()
	}
	have, _, err = payloadTypeOf(ctx, db, peer.Table().Name)
	return have, err
}

// payloadTypeOf returns no type for a column that --payload could not have created.
func payloadTypeOf(ctx context.Context, db *sql.DB, table string) (have outbox.ColumnType, exists bool, err error) {
	quoted, err := outbox.Postgres.QuoteTable(cmp.Or(table, "outbox_events"))
	if err != nil {
		return "", false, err
	}
	var name string
	err = db.QueryRowContext(ctx, `SELECT format_type(atttypid, NULL) FROM pg_catalog.pg_attribute
		WHERE attrelid = to_regclass($1) AND attname = 'payload'`, quoted).Scan(&name)
	if errors.Is(err, sql.ErrNoRows) {
		return "", false, nil
	} else if err != nil {
		return "", false, fmt.Errorf("read the payload type of %s: %w", quoted, err)
	}
	return map[string]outbox.ColumnType{"bytea": outbox.Bytes, "text": outbox.Text, "json": outbox.JSON, "jsonb": outbox.JSONB}[name], true, nil
}
