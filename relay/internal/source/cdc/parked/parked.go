// Package parked is the table side of relay.after_send: leave. Events that cannot go straight from the log to Kafka
// are copied to a companion table, which an ordinary store and relay then serve.
package parked

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
)

// Table is the parked table of one outbox table.
type Table struct {
	db            *sql.DB
	dialect       db.Dialect
	options       event.StoreOptions // of the outbox table
	events, state string             // quoted
	ahead         aheadSearch
	clock         atomic.Pointer[clockReading] // from the latest query for keys
}

// New takes ownership of connections to the database of the outbox table that o describes, which must have a change
// log. The companion tables need not exist.
func New(pool *sql.DB, o event.StoreOptions) *Table {
	d := dialects.For(db.EngineOf(o.URL))
	pool.SetConnMaxIdleTime(5 * time.Second) // below the idle timeout that begin sets
	return &Table{db: pool, dialect: d, options: o, events: quoted(d, o.Table.Name, eventsSuffix), state: quoted(d, o.Table.Name, stateSuffix)}
}

// Close releases the connections.
func (t *Table) Close() error { return t.db.Close() }

// State returns what the latest Park stored. seq is 0 unless the outbox table is in log-only mode.
func (t *Table) State(ctx context.Context) (seq int64, start string, err error) {
	err = t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, "SELECT seq, start_position FROM "+t.state+" WHERE id = 1").Scan(&seq, &start)
	})
	if err != nil && !errors.Is(err, sql.ErrNoRows) && !db.NoTable(err) {
		return 0, "", fmt.Errorf("read %s: %w", t.state, err)
	}
	return seq, start, nil
}

// Park is ParkRows for events from the log.
func (t *Table) Park(ctx context.Context, seq int64, changes []cdc.Change) error {
	rows := make([]event.EventRow, len(changes))
	for i, c := range changes {
		rows[i] = RowOf(c.Event)
		rows[i].UpdatedAt = c.Written
	}
	return t.ParkRows(ctx, seq, func(add func([]event.EventRow) error) (string, error) { return "", add(rows) })
}

// ParkRows atomically stores the rows that fill adds, with seq and the start that it returns. It stores nothing if seq
// has already been reached. The transaction begins at the first add, because creating a slot would wait for it.
func (t *Table) ParkRows(ctx context.Context, seq int64, fill func(add func([]event.EventRow) error) (start string, err error)) error {
	var tx *sql.Tx
	var stored int64
	defer func() {
		if tx != nil {
			_ = tx.Rollback()
		}
	}()
	add := func(events []event.EventRow) (err error) {
		if tx == nil {
			if tx, err = t.begin(ctx); err == nil {
				stored, err = t.lockState(ctx, tx)
			}
		}
		if err == nil && stored < seq {
			err = t.insert(ctx, tx, events, 0)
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
	if err != nil {
		return err
	}
	if stored >= seq { // the commit that stored it may not have reached a synchronous standby; this one waits for it
		return tx.Commit()
	}
	p := params{dialect: t.dialect}
	update := "UPDATE " + t.state + " SET seq = " + p.bind(seq) + ", start_position = " + p.bind(start) + " WHERE id = 1"
	if _, err := tx.ExecContext(ctx, update, p.args...); err != nil {
		return fmt.Errorf("update %s: %w", t.state, err)
	}
	return tx.Commit()
}

func (t *Table) lockState(ctx context.Context, tx *sql.Tx) (seq int64, err error) {
	if _, err := tx.ExecContext(ctx, "INSERT INTO "+t.state+" (id, seq, start_position) VALUES (1, 0, '') "+t.dialect.Upsert("id", "id")); err != nil {
		return 0, err
	}
	err = tx.QueryRowContext(ctx, "SELECT seq FROM "+t.state+" WHERE id = 1 FOR UPDATE").Scan(&seq)
	return seq, err
}

// insert keeps its statements within the limits on parameters and packet size. A negative id numbers the rows from
// there; otherwise the database does.
func (t *Table) insert(ctx context.Context, tx *sql.Tx, events []event.EventRow, id int64) (err error) {
	columns := "(" + rowColumns + ", " + stateColumns + ", updated_at)"
	if id < 0 {
		columns = "(id, " + columns[1:] + t.dialect.Parking().ExplicitID
	}
	const maxRows, maxBytes = 500, 1 << 20
	ctx, cancel := context.WithTimeout(ctx, statementTimeout)
	defer cancel()
	for len(events) > 0 {
		p := params{dialect: t.dialect}
		var rows []string
		large := events[0].Size() > maxBytes && t.dialect.Parking().MaxRowBytes != "" // such a row is inserted alone
		for size := int64(0); len(events) > 0 && len(rows) < maxRows; events = events[1:] {
			if size += events[0].Size(); size > maxBytes && len(rows) > 0 {
				break
			}
			row := events[0]
			if large {
				if row, err = t.fit(ctx, tx, row); err != nil {
					return err
				}
			}
			values := rowValues(t.dialect, &row)
			if id < 0 {
				values = append([]any{id}, values...)
				id++
			}
			rows = append(rows, "("+p.bind(values...)+", COALESCE("+p.bind(t.updatedAt(&row))+", "+t.dialect.Parking().Now+"))")
		}
		if insert := "INSERT INTO " + t.events + " " + columns + " VALUES " + strings.Join(rows, ", "); large {
			err = execPrepared(ctx, tx, insert, p.args)
		} else {
			_, err = tx.ExecContext(ctx, insert, p.args...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// firstReplayID starts the ids of replayed events. They are negative, so that a replay is sent before the newer events
// of its key that wait in the table.
const firstReplayID = -1_000_000_000_000

// IsReplay reports whether AddReplays has stored a row.
func IsReplay(row event.RowID) bool { return strings.HasPrefix(string(row), "-") }

// AddReplays stores copies of events that were sent before.
func (t *Table) AddReplays(ctx context.Context, rows []event.EventRow) error {
	err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if _, err := t.lockState(ctx, tx); err != nil { // keeps two commands from taking the same ids
			return err
		}
		var id int64
		if err := tx.QueryRowContext(ctx, fmt.Sprintf("SELECT COALESCE(max(id) + 1, %d) FROM %s WHERE id < 0", int64(firstReplayID), t.events)).Scan(&id); err != nil {
			return err
		}
		return t.insert(ctx, tx, rows, id)
	})
	if db.Denied(err) {
		return t.mayNotPark(ctx, err)
	}
	if err != nil {
		return fmt.Errorf("park events in %s: %w", t.events, err)
	}
	return nil
}

// DeleteSent deletes the copies of the events that have been sent.
func (t *Table) DeleteSent(ctx context.Context) error {
	for more := true; more; {
		err := t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
			rows, err := db.RowIDs(ctx, tx, "SELECT concat(id) FROM "+t.events+" WHERE status = 'SENT' LIMIT 20000")
			if more = len(rows) > 0; err == nil {
				_, err = db.ExecAll(ctx, tx, forRows("DELETE FROM "+t.events+" WHERE", rows))
			}
			return err
		})
		if err != nil {
			return fmt.Errorf("delete the sent events from %s: %w", t.events, err)
		}
	}
	return nil
}

// Resolve gives a state to those of the rows that were parked with an unknown status.
func (t *Table) Resolve(ctx context.Context, rows []event.RowID, state event.State) error {
	return t.exec(ctx, forRows(fmt.Sprintf("UPDATE %s SET status = '%s', last_error = NULL, next_retry_at = COALESCE(next_retry_at, updated_at) WHERE status = '%s' AND",
		t.events, state, event.StateUnknown), rows)...)
}

// forRows completes a statement with lists of row ids, which are integers.
func forRows(statement string, rows []event.RowID) (statements []string) {
	for part := range slices.Chunk(rows, 1000) {
		ids := make([]string, len(part))
		for i, row := range part {
			ids[i] = string(row)
		}
		statements = append(statements, statement+" id IN ("+strings.Join(ids, ", ")+")")
	}
	return statements
}
