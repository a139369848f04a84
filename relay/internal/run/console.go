//go:build !postrider_slim

package run

import (
	"context"
	"database/sql"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// consoleServer lets other files hold a console without importing its package, which the slim build leaves out.
type consoleServer = console.Server

func consoleProblems(l *config.Loaded) config.Problems { return access.Problems(l) }

func (a *app) startConsole(ctx context.Context, listener *endpoints.Server, control *access.Control) (stop func()) {
	server, stop := a.newConsole(ctx, control, control.Prefix(), nil)
	listener.Mount(server)
	return stop
}

func (a *app) newConsole(ctx context.Context, control *access.Control, prefix string, pools *share.Set) (_ *console.Server, stop func()) {
	alone := a.cfg.Sharing(nil) // Pages and repairs must not take connections from the relays' pools.
	ctx, cancel := context.WithCancel(ctx)
	own := &consoleStore{
		open:           func() (store.Outbox, error) { return store.Open(ctx, a.cfg.Sharing(pools), store.Repair) },
		relayConnected: func() bool { return a.table.Load() != nil },
		file:           dburl.SQLiteFile(a.cfg.StoreURL()),
	}
	monitor := a.newMonitor(alone, a.o.Invocation, own, prefix != control.Prefix())
	server := console.New(console.Options{
		Config: alone, Prefix: prefix, Access: control, Version: a.o.Version, Log: a.log, Backend: own.backend,
		Overview: monitor, Shared: control.Authenticates(), Invocation: consoleInvocation(a.o.Invocation), Development: a.o.Dev != nil,
	})
	return server, func() {
		server.Close()
		cancel()
		monitor.Close()
		own.close()
	}
}

// newMonitor samples through the running relay's store, or through fallback while there is none.
func (a *app) newMonitor(cfg *store.Target, in advice.Invocation, fallback *consoleStore, listed bool) *overview.Monitor {
	return overview.New(overview.Options{
		Config: cfg, Traffic: a.traffic, Watcher: a.consumers.Watcher, Relay: a.condition.Get, Listed: listed, Invocation: in,
		Connect: func(ctx context.Context) (*sql.DB, error) {
			return store.OpenDatabase(ctx, a.cfg.StoreURL(), store.ExistingFile)
		},
		Store: func(ctx context.Context) (store.Queue, error) {
			if table := a.table.Load(); table != nil {
				return table.Queue(), nil
			}
			b, err := fallback.backend(ctx)
			if err != nil {
				return nil, err
			}
			return b.Store.Queue(), nil
		},
	})
}

// consoleStore is opened on first use. It has its own pool, so that pages cannot take the relay's connections.
type consoleStore struct {
	open           func() (store.Outbox, error)
	relayConnected func() bool
	file           string // of a SQLite database, which is opened again if it is replaced

	mu     sync.Mutex
	latest *openAttempt
	closed bool
}

// openAttempt is shared by concurrent requests and outlives them, so a slow open still completes.
type openAttempt struct {
	done  chan struct{}
	file  os.FileInfo
	store store.Outbox
	err   error
}

func (c *consoleStore) backend(ctx context.Context) (*console.Backend, error) {
	attempt := c.attempt()
	if attempt == nil {
		return nil, errors.New("the relay is shutting down")
	}
	var giveUp <-chan time.Time
	if !c.relayConnected() { // otherwise the database is probably just slow
		giveUp = time.After(slowAnswer)
	}
	select {
	case <-attempt.done:
		return &console.Backend{Store: attempt.store}, attempt.err
	case <-giveUp:
		return nil, errors.New("still connecting to the database")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// attempt returns the running or successful attempt, or starts one. After close it returns nil.
func (c *consoleStore) attempt() *openAttempt {
	c.mu.Lock()
	defer c.mu.Unlock()
	file, err := os.Stat(c.file)
	if stale := c.latest; stale != nil && err == nil && !os.SameFile(stale.file, file) {
		c.latest = nil
		go stale.close()
	}
	if c.latest != nil || c.closed {
		return c.latest
	}
	attempt := &openAttempt{done: make(chan struct{}), file: file}
	c.latest = attempt
	go func() {
		defer close(attempt.done)
		if attempt.store, attempt.err = c.open(); attempt.err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			if c.latest == attempt {
				c.latest = nil
			}
		}
	}()
	return attempt
}

func (c *consoleStore) close() {
	c.mu.Lock()
	attempt := c.latest
	c.latest, c.closed = nil, true
	c.mu.Unlock()
	if attempt != nil {
		attempt.close()
	}
}

func (a *openAttempt) close() {
	if <-a.done; a.err == nil {
		_ = a.store.Close()
	}
}
