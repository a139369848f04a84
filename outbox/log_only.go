package outbox

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/parkedname"
	"github.com/postrider/postrider/internal/base/pgerror"
)

// stateTableExists finds PostgreSQL's state table, $2, without causing an error in the server's log. A relay with another
// search_path may have created it in another schema, so only those that have their own outbox table, $1, are left out.
const stateTableExists = `SELECT 1 FROM pg_class s JOIN pg_class t ON t.oid = to_regclass($1) WHERE s.relname = $2
	AND NOT EXISTS (SELECT 1 FROM pg_class o WHERE o.relname = t.relname AND o.relnamespace = s.relnamespace AND o.oid <> t.oid)`

// ruleOutLogOnly fails unless it is certain that relays publish from the table. In log-only mode they publish from the
// change log, where deleting a row recalls nothing.
func (t *table) ruleOutLogOnly(ctx context.Context, tx Tx) error {
	parts := parkedname.Of(t.parts, parkedname.StateSuffix)
	if t.dialect == Postgres {
		table, _ := t.dialect.QuoteTable(t.Table)
		if exists, err := matches(ctx, tx, stateTableExists, table, parts[len(parts)-1]); !exists {
			return err
		}
	}
	for i, part := range parts {
		parts[i] = t.dialect.QuoteIdent(part)
	}
	state := strings.Join(parts, ".")
	// MySQL's catalog hides the tables that a user has no privilege on, so only this query's error shows that there is none.
	logOnly, err := matches(ctx, tx, t.selectOne()+" FROM "+state+" WHERE seq > 0 LIMIT 1")
	const discard = "in log-only mode, cancel the event with: postrider events discard EVENT_ID"
	switch {
	case logOnly:
		return fmt.Errorf("%w: the outbox is relayed from the change log (relay.after_send: leave)\n%s", ErrCannotCancel, discard)
	case err == nil, strings.Contains(err.Error(), "Error 1146"): // no such table
		return nil
	case strings.Contains(err.Error(), "Error 1142"), strings.Contains(err.Error(), "Error 1143"): // denied, whether or not it exists
		return fmt.Errorf("%w: log-only mode cannot be ruled out: %w\ngrant this user SELECT on %s, or on its database if there is no such table\n%s",
			ErrCannotCancel, err, state, discard)
	case strings.HasPrefix(pgerror.Of(err).Code, "42"): // denied, or not on the search_path
		return fmt.Errorf("%w: log-only mode cannot be ruled out: %w\ngrant this user SELECT on %s, which must be in the outbox table's schema\n%s",
			ErrCannotCancel, err, state, discard)
	}
	return fmt.Errorf("check for log-only mode: %w", err)
}
