// Package partition maintains an outbox created with schema.Layout.Partitioned.
//
// Each partition is an id range too large to fill. Rotation moves the id counter to the next range, so a partition
// holds one period of time, and writers simply stay in the active partition while maintenance is not running.
package partition

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// width is the id range of a partition, as created by package schema. Partition n starts at id n*width.
const width int64 = 100_000_000_000

// The states of a partition.
const (
	Closed   = "closed"
	Active   = "active"   // receives new events
	Spare    = "spare"    // created ahead
	Dropping = "dropping" // an interrupted drop has detached it
)

// Partition describes one partition.
type Partition struct {
	Name   string     `json:"name"`
	State  string     `json:"state"`
	First  *time.Time `json:"first_event_at"`
	Last   *time.Time `json:"last_event_at"`
	Rows   int64      `json:"estimated_rows"`
	Bytes  int64      `json:"bytes"`
	FromID int64      `json:"from_id"`

	source           string // as a FROM item
	sealed, detached bool   // PostgreSQL: how far a drop has come
}

func (p Partition) number() int64 { return p.FromID / width }

// engine is what differs by database. Its methods take partition numbers.
type engine interface {
	// exclude keeps other maintenance away until release is called.
	exclude(ctx context.Context) (release func(), err error)
	// partitions returns the partitions in id order, or none for a plain table.
	partitions(ctx context.Context) ([]Partition, error)
	counter(ctx context.Context) (int64, error)
	name(n int64) string
	// advance creates partitions, then raises the id counter to the active one.
	advance(ctx context.Context, create []int64, active int64) error
	// drop removes p and returns its row count, or errChanged if a row does not satisfy expired.
	drop(ctx context.Context, p Partition, expired string) (int64, error)
	// reopen undoes the start of an interrupted drop.
	reopen(ctx context.Context, p Partition) error
}

// Table is a partitioned outbox. It is not safe for concurrent use.
type Table struct {
	// Wait bounds each wait for open transactions. Writers are not blocked meanwhile.
	Wait time.Duration

	engine
	db     *sql.DB
	conn   *sql.Conn
	label  string
	micros string // format: a time in microseconds since 1970
	now    string
	failed string // an indexed condition that covers failed and dead rows
}

// Open prepares maintenance of the named table. It takes ownership of db, whose session settings it changes.
func Open(ctx context.Context, db *sql.DB, d outbox.Dialect, name string) (t *Table, err error) {
	t = &Table{Wait: DefaultWait, db: db, label: name}
	parts, err := outbox.SplitTable(name)
	if err == nil {
		t.conn, err = db.Conn(ctx)
	}
	if err == nil && d == outbox.Postgres {
		t.engine, err = openPostgres(ctx, t, parts)
	} else if err == nil {
		t.engine, err = openMySQL(ctx, t, parts)
	}
	if err != nil {
		t.Close()
		return nil, fmt.Errorf("open table %s: %w", name, err)
	}
	return t, nil
}

// Close closes the database handle.
func (t *Table) Close() {
	if t.conn != nil {
		_ = t.conn.Close()
	}
	_ = t.db.Close()
}

// List returns the partitions, oldest first, without scanning them.
func (t *Table) List(ctx context.Context) ([]Partition, error) {
	all, _, err := t.load(ctx)
	for i := 0; err == nil && i < len(all); i++ {
		err = t.readPeriod(ctx, &all[i])
	}
	return all, err
}

func (t *Table) load(ctx context.Context) (all []Partition, active int64, err error) {
	if all, err = t.partitions(ctx); err != nil {
		return nil, 0, err
	}
	if len(all) == 0 {
		return nil, 0, t.unsupported("is not partitioned")
	}
	id, err := t.counter(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("read the id counter of %s: %w", t.label, err)
	}
	active = id / width
	for i := range all {
		switch p := &all[i]; {
		case p.State == Dropping:
		case p.number() < active:
			p.State = Closed
		case p.number() == active:
			p.State = Active
		default:
			p.State = Spare
		}
	}
	return all, active, nil
}

func (t *Table) readPeriod(ctx context.Context, p *Partition) error {
	for order, into := range map[string]**time.Time{"ASC": &p.First, "DESC": &p.Last} {
		var micros sql.NullInt64
		query := fmt.Sprintf("SELECT (SELECT "+t.micros+" FROM %s ORDER BY id %s LIMIT 1)", "created_at", p.source, order)
		if err := t.conn.QueryRowContext(ctx, query).Scan(&micros); err != nil {
			return fmt.Errorf("read partition %s: %w", p.Name, err)
		}
		if at := time.UnixMicro(micros.Int64).UTC(); micros.Valid {
			*into = &at
		}
	}
	return nil
}

// firstID derives a partition's range from its name.
func (t *Table) firstID(name string) (id int64, ok bool) {
	n, err := strconv.ParseInt(name[strings.LastIndex(name, "p")+1:], 10, 64)
	return n * width, err == nil && name == t.name(n)
}

func (t *Table) foreign(partition string) error {
	return t.unsupported(fmt.Sprintf("has a partition, %q, that Postrider did not create", partition))
}

func (t *Table) unsupported(reason string) error {
	return &event.SetupError{Kind: event.SetupUsage, Thing: "table " + t.label, Reason: reason,
		Fix: "use retention.mode: delete\nor see docs/reference/tables.md#converting-to-partitions"}
}

func (t *Table) exec(ctx context.Context, statement string) error {
	_, err := t.conn.ExecContext(ctx, statement)
	return err
}

var errChanged = errors.New("holds unsettled or recently changed events")

// countExpired counts the rows of a FROM item. It returns errChanged unless all of them have expired.
func (t *Table) countExpired(ctx context.Context, from, expired string) (rows int64, err error) {
	var old int64
	err = t.conn.QueryRowContext(ctx, "SELECT COUNT(*), COUNT(CASE WHEN "+expired+" THEN 1 END) FROM "+from).Scan(&rows, &old)
	if err == nil && old < rows {
		err = errChanged
	}
	return rows, err
}
