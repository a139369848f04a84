package postgres

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/postrider/postrider/relay/internal/share"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// maxTries bounds how often a transaction is tried again that the server undid for another's sake.
const maxTries = 5

const grace = pgconnect.Grace

// These are the SQLSTATEs that the driver tells apart.
const (
	codeSerialization    = "40001"
	codeDeadlock         = "40P01"
	codePrivilege        = "42501"
	codeLockNotAvailable = "55P03"
)

// stmt is one statement of a transaction and what is done with its rows.
type stmt struct {
	sql  string
	args []any
	read func(pgx.Rows) error // nil: no rows are expected
	done func(pgconn.CommandTag)
}

// readIDs is a stmt.read for one column of ids.
func readIDs(into *[]int64) func(pgx.Rows) error {
	return func(rows pgx.Rows) (err error) {
		*into, err = pgx.CollectRows(rows, pgx.RowTo[int64])
		return err
	}
}

// db runs transactions. All of a transaction's statements go to the server in one go and its end with
// them, so no lock waits for the network, and a pooler sees one transaction.
type db struct {
	pool     *pgxpool.Pool
	quota    *share.Quota // nil if the pool is private
	close    func()
	pooled   bool
	settings [][2]string
	charset  *pgtable.Charset
	patience time.Duration // with each statement; its own timeout and grace
	busy     pids          // unknown behind a pooler
	// unconfirmed is the start of the first server with a synchronous standby that was read since StandbyWait, or 0.
	unconfirmed atomic.Int64
}

// tx runs the statements in one transaction, again if the server had to undo it because of another
// transaction. A reader is given the rows anew then.
func (d *db) tx(ctx context.Context, stmts ...stmt) error {
	for try := 1; ; try++ {
		err := d.once(ctx, stmts)
		undone := backend.SQLState(err) == codeSerialization || backend.SQLState(err) == codeDeadlock
		if err == nil || !undone || try == maxTries {
			return err
		}
	}
}

func (d *db) once(ctx context.Context, stmts []stmt) error {
	if d.charset != nil {
		stmts = d.unconverted(stmts)
	}
	if d.pooled {
		stmts = d.wrap(stmts)
	}
	var batch pgx.Batch
	for i := range stmts {
		batch.Queue(stmts[i].sql, stmts[i].args...)
	}
	leave, err := d.enter(ctx)
	if err != nil {
		return err
	}
	defer leave()
	// The server ends a statement that takes too long. One that does not even say so is gone, and TCP would go on
	// sending to it for a quarter of an hour. The sessions that are idle went with it.
	ctx, giveUp := context.WithCancel(ctx)
	defer giveUp()
	silent := time.AfterFunc(d.patience, giveUp)
	err = d.send(ctx, &batch, stmts, func() { silent.Reset(d.patience) })
	if !silent.Stop() && err != nil {
		d.pool.Reset()
		return fmt.Errorf("no response from the server for %s", d.patience)
	}
	return err
}

// send reports each statement that was answered.
func (d *db) send(ctx context.Context, batch *pgx.Batch, stmts []stmt, answered func()) error {
	conn, err := d.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	defer conn.Release()
	if !d.pooled {
		pid := conn.Conn().PgConn().PID()
		d.busy.add(pid)
		defer d.busy.remove(pid)
	}
	results := conn.SendBatch(ctx, batch)
	for i := range stmts {
		if err := stmts[i].answer(results); err != nil {
			_ = results.Close()
			return err
		}
		answered()
	}
	return results.Close()
}

func (s *stmt) answer(results pgx.BatchResults) error {
	if s.read == nil {
		tag, err := results.Exec()
		if err == nil && s.done != nil {
			s.done(tag)
		}
		return err
	}
	rows, err := results.Query()
	if err != nil {
		return err
	}
	if err := s.read(rows); err != nil {
		rows.Close()
		return err
	}
	rows.Close()
	return rows.Err()
}

// wrap makes a whole transaction of the statements that leaves nothing behind in the session.
func (d *db) wrap(stmts []stmt) []stmt {
	set := "SELECT "
	for i, kv := range d.settings {
		if i > 0 {
			set += ", "
		}
		set += fmt.Sprintf("set_config('%s', '%s', true)", kv[0], kv[1])
	}
	out := make([]stmt, 0, len(stmts)+3)
	out = append(out, stmt{sql: "BEGIN ISOLATION LEVEL READ COMMITTED"}, stmt{sql: set})
	out = append(out, stmts...)
	return append(out, stmt{sql: "COMMIT"})
}

// pids are the server processes of the store's own sessions that are at work. The others hold no locks, and one that has
// died unnoticed may have left its number to a service's.
type pids struct {
	mu  sync.Mutex
	set map[uint32]struct{}
}

func (p *pids) add(pid uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.set == nil {
		p.set = map[uint32]struct{}{}
	}
	p.set[pid] = struct{}{}
}

func (p *pids) remove(pid uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.set, pid)
}

func (p *pids) list() []int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := make([]int32, 0, len(p.set))
	for pid := range p.set {
		out = append(out, int32(pid))
	}
	return out
}
