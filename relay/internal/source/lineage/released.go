package lineage

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// SiteOf returns the Site for the Table and Server of kafka.GroupOptions. server may be nil.
func SiteOf(outbox, identity string, server position.Server) *Site {
	o := Options{Outbox: outbox}
	if server != nil {
		o.Table = serverOnly{server, identity}
	}
	return NewSite(identity, o)
}

// serverOnly is a table whose rows cannot be read, so they are evidence neither of a restore nor of an upgrade.
type serverOnly struct {
	position.Server
	identity string
}

func (s serverOnly) Identity(context.Context) (string, error)                { return s.identity, nil }
func (serverOnly) Find(context.Context, position.Witness) (Finding, error)   { return Sent, nil }
func (serverOnly) Continues(context.Context, position.Witness) (bool, error) { return false, nil }
func (serverOnly) Row(context.Context, string) (*event.EventRow, error)      { return nil, nil }
func (serverOnly) Waiting(context.Context) ([]event.EventRow, error)         { return nil, nil }
