package store

import (
	"context"
	"errors"
	"os"
	"sync/atomic"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// ErrPinBroken means that the address no longer leads to the pinned table and server process.
var ErrPinBroken = errors.New("the database was restarted or replaced")

// Pin keeps a relay on one table of one server process. Relays otherwise take any server at their address for a failover, which
// is wrong on a developer's machine, where a port-forward can replace a stopped container.
type Pin struct {
	origin   position.Origin
	identity string
	path     string // It is empty unless the database is a file.
	file     os.FileInfo
	held     atomic.Pointer[table.Store]
}

// NewPin chooses the table and the server that q has now.
func NewPin(ctx context.Context, cfg *Target, q Queue) (p *Pin, err error) {
	p = &Pin{path: dburl.SQLiteFile(cfg.StoreURL())}
	p.file, _ = os.Stat(p.path)
	if p.origin, err = q.Server().Origin(ctx); err == nil {
		p.identity, err = q.Identity(ctx)
	}
	return p, err
}

// Hold checks a table that a marking relay has opened, now and after each read.
func (p *Pin) Hold(ctx context.Context, opened event.Store) error {
	s := opened.(*table.Store)
	s.CheckFetches(p.Check)
	p.held.Store(s)
	return p.Check(ctx)
}

// Check fails if the held table or its server is gone, or has been replaced.
func (p *Pin) Check(ctx context.Context) error {
	s := p.held.Load()
	if s == nil {
		return nil
	}
	if p.path != "" {
		if now, err := os.Stat(p.path); err != nil || !os.SameFile(p.file, now) {
			return ErrPinBroken
		}
	}
	sql := s.SQL()
	if _, err := sql.Query(ctx, "SELECT 1 FROM "+sql.Table+" WHERE 1 = 0"); err != nil {
		return err
	}
	if identity, err := s.Identity(ctx); err != nil {
		return err
	} else if !position.SameTable(identity, p.identity) {
		return ErrPinBroken
	}
	origin, err := s.Server().Origin(ctx)
	if err == nil && !p.origin.SameServer(origin) {
		return ErrPinBroken
	}
	return err
}
