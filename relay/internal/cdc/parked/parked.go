// Package parked is the table side of relay.after_send: leave. Events that cannot go straight from the log to Kafka
// are copied to a companion table, which an ordinary store and relay then serve.
package parked

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
)

// Table is the parked table of one outbox table.
type Table struct {
	db            *sql.DB
	dialect       outbox.Dialect
	options       relay.StoreOptions // of the outbox table
	events, state string             // quoted
	polled        Store              // holds the outbox table's lock after ExcludeMarking
}

// Open connects to the database of the outbox table that o describes. The companion tables need not exist.
func Open(ctx context.Context, o relay.StoreOptions) (*Table, error) {
	d, open := dialectOf(o.URL), mysql.OpenDB
	if d == outbox.Postgres {
		open = postgres.OpenDB
	}
	db, err := open(ctx, o.URL)
	if err != nil {
		return nil, err
	}
	db.SetConnMaxIdleTime(5 * time.Second) // below the wait_timeout that begin sets
	return &Table{db: db, dialect: d, options: o, events: quoted(d, o.Table.Name, eventsSuffix), state: quoted(d, o.Table.Name, stateSuffix)}, nil
}

// Close releases the connections and locks.
func (t *Table) Close() error {
	if t.polled != nil {
		_ = t.polled.Close()
	}
	return t.db.Close()
}

// State returns what the latest Park stored. seq is 0 unless the outbox table is in log-only mode.
func (t *Table) State(ctx context.Context) (seq int64, start string, err error) {
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT seq, start_position FROM "+t.state+" WHERE id = 1").Scan(&seq, &start)
	})
	if err != nil && !errors.Is(err, sql.ErrNoRows) && !undefinedTable(err) {
		return 0, "", fmt.Errorf("read %s: %w", t.state, err)
	}
	return seq, start, nil
}

// Park atomically stores the events that fill adds, with seq and the start that it returns. It stores nothing if seq
// has already been reached. The transaction begins at the first add, because creating a slot would wait for it.
func (t *Table) Park(ctx context.Context, seq int64, fill func(add func([]*relay.Event) error) (start string, err error)) error {
	var tx *sql.Tx
	var stored int64
	defer func() {
		if tx != nil {
			_ = tx.Rollback()
		}
	}()
	add := func(events []*relay.Event) (err error) {
		if tx == nil {
			if tx, err = t.begin(ctx); err == nil {
				stored, err = t.lockState(ctx, tx)
			}
		}
		if err == nil && stored < seq {
			err = t.insert(ctx, tx, events)
		}
		if err != nil {
			return fmt.Errorf("park events in %s: %w", t.events, err)
		}
		return nil
	}
	start, err := fill(add)
	if err == nil {
		err = add(nil)
	}
	if err != nil || stored >= seq {
		return err
	}
	p := params{dialect: t.dialect}
	update := "UPDATE " + t.state + " SET seq = " + p.bind(seq) + ", start_position = " + p.bind(start) + " WHERE id = 1"
	if _, err := tx.ExecContext(ctx, update, p.args...); err != nil {
		return fmt.Errorf("update %s: %w", t.state, err)
	}
	return tx.Commit()
}

func (t *Table) lockState(ctx context.Context, tx *sql.Tx) (seq int64, err error) {
	conflict := "ON DUPLICATE KEY UPDATE id = 1"
	if t.dialect == outbox.Postgres {
		conflict = "ON CONFLICT DO NOTHING"
	}
	if _, err := tx.ExecContext(ctx, "INSERT INTO "+t.state+" (id, seq, start_position) VALUES (1, 0, '') "+conflict); err != nil {
		return 0, err
	}
	err = tx.QueryRowContext(ctx, "SELECT seq FROM "+t.state+" WHERE id = 1 FOR UPDATE").Scan(&seq)
	return seq, err
}

// insert keeps its statements within the limits on parameters and packet size.
func (t *Table) insert(ctx context.Context, tx *sql.Tx, events []*relay.Event) error {
	const maxRows, maxBytes = 500, 1 << 20
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	for len(events) > 0 {
		p := params{dialect: t.dialect}
		var rows []string
		for size := int64(0); len(events) > 0 && len(rows) < maxRows; events = events[1:] {
			if size += events[0].Size(); size > maxBytes && len(rows) > 0 {
				break
			}
			rows = append(rows, "("+p.bind(rowValues(t.dialect, events[0])...)+")")
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO "+t.events+" ("+rowColumns+") VALUES "+strings.Join(rows, ", "), p.args...); err != nil {
			return err
		}
	}
	return nil
}

// BlockedKeys returns up to limit keys whose later events must be parked to stay in order.
func (t *Table) BlockedKeys(ctx context.Context, limit int) (keys []string, err error) {
	blocks := "status IN ('NEW', 'SENDING', 'FAILED')"
	if t.options.OnDead != relay.OnDeadSkip {
		blocks = "status IN ('NEW', 'SENDING', 'FAILED', 'DEAD') AND (status <> 'DEAD' OR COALESCE(last_error, '') NOT LIKE '" + sqlstore.DiscardedPrefix + "%')"
	}
	query := fmt.Sprintf("SELECT DISTINCT message_key FROM %s WHERE %s AND message_key IS NOT NULL LIMIT %d", t.events, blocks, limit)
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		keys, err = column[string](ctx, tx, query)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read the blocked keys of %s: %w", t.events, err)
	}
	return keys, nil
}
