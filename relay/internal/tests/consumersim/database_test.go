//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"sync/atomic"
	"time"
	"unsafe"

	"modernc.org/libc"
	"modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"
)

// init puts the virtual sleep of the calling goroutine in the place of the computer's: SQLite sleeps while another
// connection writes.
func init() {
	tls := libc.NewTLS()
	defer tls.Close()
	p := lib.Xsqlite3_vfs_find(tls, 0)
	vfs := *(**lib.Tsqlite3_vfs)(unsafe.Pointer(&p))
	vfs.FxSleep = *(*uintptr)(unsafe.Pointer(&struct {
		f func(*libc.TLS, uintptr, int32) int32
	}{databaseSleep}))
}

func databaseSleep(_ *libc.TLS, _ uintptr, microseconds int32) int32 {
	time.Sleep(time.Duration(microseconds) * time.Microsecond)
	return microseconds
}

// base is one process's way to the database.
type base struct {
	w      *world
	dead   atomic.Bool
	exited <-chan struct{}

	dsn     string
	refuses func(query string) error      // It may be nil.
	frozen  atomic.Pointer[chan struct{}] // Nothing begins until it is closed.
	cuts    atomic.Int64                  // Each breaks the connections that are open.
}

func (b *base) cut() { b.cuts.Add(1) }

var errBroken, errLocked = errors.New("the connection to the database broke"), errors.New("database is locked")

func (w *world) open() (*sql.DB, *base) {
	b := &base{w: w, dsn: w.dsn}
	return sql.OpenDB(b), b
}

func (b *base) Driver() driver.Driver { return &sqlite.Driver{} }

func (b *base) Connect(context.Context) (driver.Conn, error) {
	if b.dead.Load() {
		return nil, errRefused
	}
	c, err := b.Driver().Open(b.dsn)
	if err != nil {
		return nil, err
	}
	return &session{Conn: c, b: b, cuts: b.cuts.Load()}, nil
}

// session is a connection whose statements may fail. It is a plain driver.Conn, so that every use passes by here.
type session struct {
	driver.Conn
	b    *base
	cuts int64
	open bool // It is in a transaction, which would lock the whole file if it froze.
}

func (s *session) fails() bool {
	if frozen := s.b.frozen.Load(); frozen != nil && !s.open {
		<-*frozen
	}
	return s.b.dead.Load() || !s.IsValid() || s.b.refuses != nil && s.b.refuses("") != nil || s.b.w.draw(s.b.w.failRate)
}

// IsValid makes the pool drop a connection that was cut.
func (s *session) IsValid() bool { return s.cuts == s.b.cuts.Load() }

func (s *session) Prepare(query string) (driver.Stmt, error) {
	if s.fails() {
		return nil, errBroken
	}
	if s.b.refuses != nil {
		if err := s.b.refuses(query); err != nil {
			return nil, err
		}
	}
	return s.Conn.Prepare(query)
}

func (s *session) BeginTx(ctx context.Context, opts driver.TxOptions) (driver.Tx, error) {
	if s.fails() {
		return nil, errBroken
	}
	tx, err := s.Conn.(driver.ConnBeginTx).BeginTx(ctx, opts)
	if err != nil {
		return nil, err
	}
	s.open = true
	return &transaction{tx, s, ctx}, nil
}

func (s *session) Ping(context.Context) error {
	if s.fails() {
		return errBroken
	}
	return nil
}

// transaction is one whose commit may fail, or succeed and look as if it had failed.
type transaction struct {
	driver.Tx
	s   *session
	ctx context.Context
}

func (t *transaction) Rollback() error {
	t.s.open = false
	return t.Tx.Rollback()
}

func (t *transaction) Commit() error {
	defer func() { t.s.open = false }()
	w := t.s.b.w
	if w.draw(w.commitRate/4) && t.ctx.Err() == nil { // The server waits for its standby, for longer than a batch or a rebalance may take.
		if sleepOr(6*time.Second, t.s.b.exited); t.ctx.Err() != nil {
			w.fail("P5: a COMMIT was canceled on a live server: %v", context.Cause(t.ctx))
		}
	}
	if t.s.fails() {
		_ = t.Tx.Rollback()
		return errBroken
	}
	if err := t.Tx.Commit(); err != nil {
		return err
	}
	if w.pool != 1 && w.draw(w.commitRate/4) { // The connection goes silent. Only a probe on another one can tell.
		select {
		case <-t.ctx.Done():
		case <-t.s.b.exited:
		}
		return errBroken
	}
	if t.s.fails() || w.draw(w.commitRate) {
		return errBroken
	}
	return nil
}
