package mysql

import (
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	driver "github.com/go-sql-driver/mysql"
	"github.com/jackc/puddle/v2"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

// Sessions are renewed now and then, so that a moved name is noticed, and closed before the server ends them.
const (
	sessionLifetime = 30 * time.Minute
	sessionIdleTime = quietFor / 2
)

// idleSessions are kept open: one reads, two mark.
const idleSessions = 3

// open makes a private pool.
func open(config *driver.Config) (*sql.DB, error) {
	connector, err := newConnector(config)
	if err != nil {
		return nil, err
	}
	db := sql.OpenDB(connector)
	db.SetMaxOpenConns(4)
	db.SetMaxIdleConns(idleSessions)
	db.SetConnMaxLifetime(sessionLifetime)
	db.SetConnMaxIdleTime(sessionIdleTime)
	return db, nil
}

// newConnector turns autocommit on in every session, because a server may have it off by default.
func newConnector(config *driver.Config) (sqldriver.Connector, error) {
	config = config.Clone()
	params := map[string]string{"autocommit": "1"}
	maps.Copy(params, config.Params)
	config.Params = params
	connector, err := driver.NewConnector(config)
	if err != nil {
		return nil, fmt.Errorf("configure the driver: %w", err)
	}
	if config.Params[dburl.RowImage] != "" {
		return rowImageConnector{connector, rowImagePrivilege(config)}, nil
	}
	return connector, nil
}

// openPool sets the store's pool. With other outboxes in the process, that borrows its sessions from one pool for the server.
func (s *tableDriver) openPool() (err error) {
	set := s.options.Shared
	if set == nil {
		s.db, err = open(s.config)
		return err
	}
	config := s.config.Clone()
	config.DBName, config.Params["lock_wait_timeout"] = "", strconv.Itoa(int(share.LockWait.Seconds()))
	connector, err := newConnector(config)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%q %q %q", dburl.Scope(s.options.URL), s.options.Relay, config.Params)
	pool, release, err := share.Get(s.options.Shared, key, func() (*serverPool, func(), error) { return newServerPool(connector, set.Connections) })
	if err != nil {
		return fmt.Errorf("create the connection pool: %w", err)
	}
	s.shared = pool
	s.db = sql.OpenDB(&borrower{Connector: connector, pool: pool, quota: pool.queue.Quota(), database: s.config.DBName, timeout: s.options.StatementTimeout, release: release})
	s.db.SetMaxIdleConns(0) // each session goes back after use
	return nil
}

// closeIdle closes the sessions that are not in use.
func (s *tableDriver) closeIdle() {
	if s.shared != nil {
		s.shared.closeIdle(0)
		return
	}
	s.db.SetMaxIdleConns(0)
	s.db.SetMaxIdleConns(idleSessions)
}

// driverConn is what database/sql uses of the driver's connections.
type driverConn interface {
	sqldriver.Conn
	sqldriver.ConnBeginTx
	sqldriver.ConnPrepareContext
	sqldriver.ExecerContext
	sqldriver.QueryerContext
	sqldriver.NamedValueChecker
	sqldriver.Pinger
	sqldriver.SessionResetter
	sqldriver.Validator
}

type pooledSession struct {
	driverConn
	database string // the current one
}

// serverPool holds sessions for any database of a server. database/sql cannot: it does not say which session runs a statement.
type serverPool struct {
	*puddle.Pool[*pooledSession]
	queue *share.Queue
}

func newServerPool(connector sqldriver.Connector, size int) (p *serverPool, closePool func(), err error) {
	p = &serverPool{queue: share.NewQueue(size)}
	p.Pool, err = puddle.NewPool(&puddle.Config[*pooledSession]{
		MaxSize: int32(size),
		Constructor: func(ctx context.Context) (*pooledSession, error) {
			conn, err := connector.Connect(ctx)
			if err != nil {
				return nil, err
			}
			return &pooledSession{driverConn: conn.(driverConn)}, nil
		},
		Destructor: func(s *pooledSession) { _ = s.Close() },
	})
	if err != nil {
		return nil, nil, err
	}
	stop := make(chan struct{})
	go func() {
		defer p.Close()
		tick := time.NewTicker(sessionIdleTime / 2)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case <-tick.C:
				p.closeIdle(sessionIdleTime)
			}
		}
	}()
	return p, func() { close(stop) }, nil
}

func (p *serverPool) closeIdle(longerThan time.Duration) {
	for _, r := range p.AcquireAllIdle() {
		if r.IdleDuration() >= longerThan {
			r.Destroy()
		} else {
			r.ReleaseUnused()
		}
	}
}

// acquire returns a live session whose current database is the given one.
func (p *serverPool) acquire(ctx context.Context, database string) (*puddle.Resource[*pooledSession], error) {
	r, err := p.Acquire(ctx)
	for tries := p.Stat().MaxResources(); err == nil && tries > 0; tries-- {
		if time.Since(r.CreationTime()) < sessionLifetime && r.Value().ResetSession(ctx) == nil {
			break
		}
		r.Destroy()
		r, err = p.Acquire(ctx)
	}
	if err != nil {
		return nil, err
	}
	if s := r.Value(); s.database != database {
		if _, err := s.ExecContext(ctx, "USE "+ident(database), nil); err != nil {
			r.Destroy()
			return nil, err
		}
		s.database = database
	}
	return r, nil
}

// borrower is one outbox's connector to a serverPool.
type borrower struct {
	sqldriver.Connector
	pool     *serverPool
	quota    *share.Quota
	database string
	timeout  time.Duration
	release  func()
}

// Connect implements driver.Connector.
func (b *borrower) Connect(ctx context.Context) (sqldriver.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	leave, err := b.quota.Enter(ctx)
	if err != nil {
		return nil, err
	}
	r, err := b.pool.acquire(ctx, b.database)
	if err != nil {
		leave()
		return nil, err
	}
	return &borrowed{r.Value(), sync.OnceFunc(func() {
		if r.Value().IsValid() {
			r.Release()
		} else {
			r.Destroy()
		}
		leave()
	})}, nil
}

// Close is called by sql.DB.Close.
func (b *borrower) Close() error {
	b.release()
	return nil
}

type borrowed struct {
	driverConn
	giveBack func()
}

// Close returns the session to its pool.
func (b *borrowed) Close() error {
	b.giveBack()
	return nil
}
