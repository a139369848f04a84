package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	driver "modernc.org/sqlite"
	lib "modernc.org/sqlite/lib"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
	"github.com/postrider/postrider/relay/internal/task"
)

// tableDriver implements table.Driver. Its methods may be called from several goroutines.
type tableDriver struct {
	backend.NoRowSecurity
	loc     location
	file    os.FileInfo // of the file that is open
	options event.StoreOptions
	table   atomic.Pointer[layout]
	notices []string
	read    *sql.DB // snapshots; blocks nobody
	write   *sql.DB // one connection, IMMEDIATE transactions

	scan.Scanner
	scanDB     preparing // read, for the Scanner
	indexCheck indexCheck

	mu       sync.Mutex
	owner    *sql.DB       // holds the owner's lock; nil without
	released chan struct{} // closed with owner
}

// TableAccess connects on behalf of the relay's store.
func TableAccess(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	o = table.WithDefaults(o)
	loc, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	s := &tableDriver{loc: loc, options: o}
	ctx, cancel := s.bound(ctx)
	defer cancel()
	if err := s.open(ctx); err != nil {
		_ = s.Close()
		return nil, s.setup(err)
	}
	return s, nil
}

func (s *tableDriver) open(ctx context.Context) error {
	var err error
	if s.file, err = os.Stat(s.loc.path); err != nil {
		return err
	}
	write := s.loc.dsn(s.loc.path, "rw", s.loc.busyTimeout)
	if s.options.Table.AllowCascade {
		write += "&_pragma=foreign_keys(1)"
	}
	if s.write, err = sql.Open(laneDriver(), write); err != nil {
		return err
	}
	s.write.SetMaxOpenConns(1)
	if s.read, err = sql.Open(laneDriver(), s.loc.dsn(s.loc.path, "rw", s.loc.busyTimeout)+"&_query_only=true"); err != nil {
		return err
	}
	s.read.SetMaxOpenConns(4)
	s.read.SetMaxIdleConns(2)
	s.scanDB = preparing{s.read, map[string]*sql.Stmt{}}
	if s.options.ReadOnly && s.options.Report == nil {
		return s.findTable(ctx)
	}
	mode, err := s.switchToWAL(ctx)
	if err != nil {
		return fmt.Errorf("switch to write-ahead logging: %w", err)
	}
	if err := s.findTable(ctx); err != nil {
		return err
	}
	if mode != "wal" {
		s.notices = append(s.notices, "the file stays in journal mode "+mode+": readers and writers block each other")
	}
	return s.tryWrite(ctx)
}

// Plan implements table.Driver.
func (s *tableDriver) Plan(ctx context.Context, t *table.Layout) (table.Plan, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l, err := newLayout(ctx, s.read, s.layout().catalog, t)
	if err == nil {
		s.table.Store(l)
	}
	return table.Plan{Scanner: s, Marker: s, Describe: s.describe, Blockers: s.blockers}, err
}

// replan chooses the indexes again, after one was dropped.
func (s *tableDriver) replan(ctx context.Context) (err error) {
	l := *s.layout()
	if l.catalog, _, _, err = readCatalog(ctx, s.read, s.options.Table.Name); err == nil {
		_, err = l.chooseScans(ctx, s.read)
	}
	if err == nil {
		l.describeScan()
		s.table.Store(&l)
	}
	return err
}

func (s *tableDriver) layout() *layout { return s.table.Load() }

// switchToWAL needs the file for itself for a moment, for which SQLite does not wait by itself.
func (s *tableDriver) switchToWAL(ctx context.Context) (mode string, err error) {
	if s.options.Report != nil { // the journal mode is stored in the file
		err = s.read.QueryRowContext(ctx, "PRAGMA journal_mode").Scan(&mode)
		return mode, err
	}
	for began := time.Now(); ; {
		err = s.write.QueryRowContext(ctx, "PRAGMA journal_mode = WAL").Scan(&mode)
		if !isBusyErr(err) || time.Since(began) > s.loc.busyTimeout {
			return mode, err
		}
		if !task.Sleep(ctx, 5*time.Millisecond) {
			return mode, err
		}
	}
}

// tryWrite starts a transaction and gives it up, so that a file that cannot be written is found now.
func (s *tableDriver) tryWrite(ctx context.Context) error {
	tx, err := s.write.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	_, err = tx.ExecContext(ctx, "DELETE FROM "+s.layout().table+" WHERE 0")
	return err
}

// Close releases the ownership and closes the file. It may be called twice.
func (s *tableDriver) Close() error {
	s.mu.Lock()
	owner := s.owner
	if s.owner = nil; owner != nil {
		close(s.released)
	}
	s.mu.Unlock()
	var errs []error
	for _, db := range []*sql.DB{owner, s.read, s.write} {
		if db != nil {
			errs = append(errs, db.Close())
		}
	}
	return errors.Join(errs...)
}

// bound gives a statement its limit of time.
func (s *tableDriver) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.options.StatementTimeout)
}

// setup turns what SQLite says while opening into an error that names the next step.
func (s *tableDriver) setup(err error) error {
	if diagnosis.As(err) != nil {
		return err
	}
	e := &diagnosis.Diagnosis{Thing: fmt.Sprintf("file %q", s.loc.path), Err: err}
	var code int
	var se *driver.Error
	if errors.As(err, &se) {
		code = se.Code() & 0xff
	}
	switch {
	case errors.Is(err, os.ErrNotExist):
		if _, dirErr := os.Stat(filepath.Dir(s.loc.path)); !errors.Is(dirErr, os.ErrNotExist) {
			return (&backend.MissingError{File: true, Err: err}).Setup(e.Thing, "does not exist")
		}
		e.Kind, e.Reason, e.Fix = diagnosis.NotFound, "its directory does not exist", diagnosis.Say("correct database.url")
	case errors.Is(err, os.ErrPermission), code == lib.SQLITE_PERM, code == lib.SQLITE_AUTH:
		e.Kind, e.Reason, e.Fix = diagnosis.Permission, "cannot be opened", diagnosis.Say("give the relay's user read and write permission on the file and its directory")
	case code == lib.SQLITE_READONLY, code == lib.SQLITE_CANTOPEN:
		e.Kind, e.Reason = diagnosis.Permission, "cannot be written"
		e.Fix = diagnosis.Say("give the relay's user write permission on the file and its directory, which holds the write-ahead log")
	case code == lib.SQLITE_NOTADB:
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "is not a SQLite database", diagnosis.Say("correct database.url")
	case code == lib.SQLITE_CORRUPT:
		e.Kind, e.Reason, e.Fix = diagnosis.Usage, "is corrupt", diagnosis.Say("stop its writers, copy the file and its write-ahead log, and run PRAGMA integrity_check on the copy\nrestoring a backup loses later writes, and repeats events sent since")
	case code == lib.SQLITE_BUSY, code == lib.SQLITE_LOCKED:
		e.Kind, e.Reason = diagnosis.Conflict, "is locked by another process"
		e.Fix = diagnosis.Say("wait for that process to finish its transaction\nor raise busy_timeout in database.url")
	default:
		return fmt.Errorf("open %s: %w", s.loc.path, err)
	}
	return e
}

// CheckMoved implements db.Backend. A file has no failover.
func (*tableDriver) CheckMoved(bool) error { return nil }
