// Package console serves the web console and its JSON API. It presents the results of package ops.
package console

import (
	"cmp"
	"context"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// Backend holds the connections that pages read from.
type Backend struct {
	Store store.Outbox
}

// Options configures a Server.
type Options struct {
	Config  *store.Target
	Prefix  string // path under which the console is served, such as "/outbox"
	Access  *access.Control
	Version string
	Log     *slog.Logger
	// Backend is called per request, because the console is served before the database is open.
	Backend func(context.Context) (*Backend, error)

	Overview *overview.Monitor
	Shared   bool // with the outbox's other relays, through Kafka

	Invocation  advice.Invocation // It completes the commands in remedies.
	Development bool              // Under postrider dev, an event's page shows operators its payload, without an audit entry.

	// Outboxes replaces Backend and Overview in a process with several outboxes.
	Outboxes *Outboxes
}

// Server is the console's handler. It expects request paths to include the prefix.
type Server struct {
	Options
	mux       *http.ServeMux
	templates sync.Map // templateKey to *template.Template
	jobs      jobs

	strippedLog sync.Once
}

// New returns a console. It opens no connections.
func New(o Options) *Server {
	o.Prefix = strings.TrimSuffix("/"+strings.Trim(o.Prefix, "/"), "/")
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	s := &Server{Options: o, mux: http.NewServeMux()}
	if o.Shared {
		s.jobs.peers = newPeers(s)
	}
	served := routes
	if o.Outboxes != nil {
		served = append(slices.DeleteFunc(slices.Clone(routes), func(rt route) bool { return rt.Role != Public }), listRoutes...)
	}
	for _, rt := range served {
		s.mux.Handle(rt.Method+" "+s.Prefix+rt.Pattern, s.guard(rt, s.handler(rt)))
	}
	fallback := route{Pattern: "/", Role: Public, Handler: (*Server).notFound}
	s.mux.Handle(s.Prefix+"/", s.guard(fallback, s.handler(fallback)))
	return s
}

// Close stops the running jobs. Call it before closing the backend, which they need to record their outcome.
func (s *Server) Close() {
	s.jobs.close()
	s.jobs.peers.close()
}

// backend returns the connections, or an error that renders as "database unavailable".
func (s *Server) backend(ctx context.Context) (*Backend, error) {
	b, err := s.Backend(ctx)
	if err != nil {
		return nil, databaseDown(err)
	}
	return b, nil
}
