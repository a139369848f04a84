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

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// Width is the id range of a partition, as created by package schema. Partition n starts at id n*Width.
const Width int64 = 100_000_000_000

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

	Source           string `json:"-"` // as a FROM item
	Sealed, Detached bool   `json:"-"` // PostgreSQL: how far a drop has come
}

// Number is the partition's place in the range of ids.
func (p Partition) Number() int64 { return p.FromID / Width }

// Settled is the condition for rows that no relay sends again.
const Settled = "status IN ('SENT', 'DEAD')"

// Engine is what differs by database. Its methods take partition numbers.
type Engine interface {
	// Exclude keeps other maintenance away until release is called.
	Exclude(ctx context.Context) (release func(), err error)
	// Partitions returns the partitions in id order, or none for a plain table.
	Partitions(ctx context.Context) ([]Partition, error)
	Counter(ctx context.Context) (int64, error)
	Name(n int64) string
	// Advance creates partitions, then raises the id counter to the active one.
	Advance(ctx context.Context, create []int64, active int64) error
	// Drop removes p and returns its row count, or ErrChanged if a row does not satisfy expired.
	Drop(ctx context.Context, p Partition, expired string) (int64, error)
	// Reopen undoes the start of an interrupted drop.
	Reopen(ctx context.Context, p Partition) error
}

// OpenEngine also sets the table's Micros, Now and Failed.
type OpenEngine func(ctx context.Context, t *Table, name []string) (Engine, error)

// Table is a partitioned outbox. It is not safe for concurrent use.
type Table struct {
	// Wait bounds each wait for open transactions. Writers are not blocked meanwhile.
	Wait time.Duration

	Engine
	Pool   *sql.DB
	Conn   *sql.Conn
	label  string
	Micros string // format: a time in microseconds since 1970
	Now    string
	Failed string // an indexed condition that covers failed and dead rows
}

// Open prepares maintenance of the named table. It takes ownership of db, whose session settings it changes.
func Open(ctx context.Context, db *sql.DB, open OpenEngine, name string) (t *Table, err error) {
	t = &Table{Wait: DefaultWait, Pool: db, label: name}
	parts, err := outbox.SplitTable(name)
	if err == nil {
		t.Conn, err = db.Conn(ctx)
	}
	if err == nil {
		t.Engine, err = open(ctx, t, parts)
	}
	if err != nil {
		t.Close()
		return nil, fmt.Errorf("open table %s: %w", name, err)
	}
	return t, nil
}

// Close closes the database handle.
func (t *Table) Close() {
	if t.Conn != nil {
		_ = t.Conn.Close()
	}
	_ = t.Pool.Close()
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
	if all, err = t.Partitions(ctx); err != nil {
		return nil, 0, err
	}
	if len(all) == 0 {
		return nil, 0, t.Unsupported("is not partitioned")
	}
	id, err := t.Counter(ctx)
	if err != nil {
		return nil, 0, fmt.Errorf("read the id counter of %s: %w", t.label, err)
	}
	active = id / Width
	for i := range all {
		switch p := &all[i]; {
		case p.State == Dropping:
		case p.Number() < active:
			p.State = Closed
		case p.Number() == active:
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
		query := fmt.Sprintf("SELECT (SELECT "+t.Micros+" FROM %s ORDER BY id %s LIMIT 1)", "created_at", p.Source, order)
		if err := t.Conn.QueryRowContext(ctx, query).Scan(&micros); err != nil {
			return fmt.Errorf("read partition %s: %w", p.Name, err)
		}
		if at := time.UnixMicro(micros.Int64).UTC(); micros.Valid {
			*into = &at
		}
	}
	return nil
}

// FirstID derives a partition's range from its name.
func (t *Table) FirstID(name string) (id int64, ok bool) {
	n, err := strconv.ParseInt(name[strings.LastIndex(name, "p")+1:], 10, 64)
	return n * Width, err == nil && name == t.Name(n)
}

// Foreign is the error for a partition that Postrider did not create.
func (t *Table) Foreign(partition string) error {
	return t.Unsupported(fmt.Sprintf("has a partition, %q, that Postrider did not create", partition))
}

// Unsupported is the error for a table that cannot be maintained.
func (t *Table) Unsupported(reason string) error {
	return diagnosis.Usage.New("table "+t.label, reason).
		Say("use retention.mode: delete\nor see docs/reference/tables.md#converting-to-partitions")
}

// Exec runs a statement on Conn.
func (t *Table) Exec(ctx context.Context, statement string) error {
	_, err := t.Conn.ExecContext(ctx, statement)
	return err
}

// ErrChanged means that a partition cannot be dropped after all.
var ErrChanged = errors.New("holds unsettled or recently changed events")

// CountExpired counts the rows of a FROM item. It returns ErrChanged unless all of them have expired.
func (t *Table) CountExpired(ctx context.Context, from, expired string) (rows int64, err error) {
	var old int64
	err = t.Conn.QueryRowContext(ctx, "SELECT COUNT(*), COUNT(CASE WHEN "+expired+" THEN 1 END) FROM "+from).Scan(&rows, &old)
	if err == nil && old < rows {
		err = ErrChanged
	}
	return rows, err
}
