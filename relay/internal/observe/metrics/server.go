package metrics

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
)

// Server serves health, metrics and status. It is up before the relay is, and outlives it.
type Server struct {
	server  *endpoints.Server
	tracker *condition.Tracker
	metrics *Metrics
}

// Off is the address of a server that serves nobody.
const Off = endpoints.Off

// Listen binds addr (host:port, port 0 for any; Off for none) and begins to serve. The error names the address.
func Listen(ctx context.Context, addr string, m *Metrics, log *slog.Logger) (*Server, error) {
	o := endpoints.Options{Log: log}
	if m != nil {
		o.Metrics = m.registry
	}
	return listen(ctx, addr, m, o)
}

// ListenAll is Listen for a process with several outboxes. outboxes returns them by name, each as a Server that listens
// on Off. The process is ready while any of them is. While there are none, Follow(nil, "") makes it ready.
func ListenAll(ctx context.Context, addr string, metrics prometheus.Gatherer, outboxes func() map[string]*Server, log *slog.Logger) (*Server, error) {
	return listen(ctx, addr, nil, endpoints.Options{Metrics: metrics, Log: log, Outboxes: func() map[string]condition.Condition {
		all := map[string]condition.Condition{}
		for name, s := range outboxes() {
			all[name] = s.condition()
		}
		return all
	}})
}

func listen(ctx context.Context, addr string, m *Metrics, o endpoints.Options) (_ *Server, err error) {
	s := &Server{tracker: condition.NewTracker(nil), metrics: m}
	s.tracker.SetChecks(nil) // Only package app has startup checks.
	o.Condition = s.condition
	if s.server, err = endpoints.Listen(ctx, addr, o); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *Server) condition() condition.Condition {
	c := s.tracker.Get()
	if s.metrics != nil {
		c.Source, c.Stalled = *cmp.Or(s.metrics.counts.source.Load(), &c.Source), s.metrics.stall.Load().(string)
	}
	return c
}

// Mount serves h on every path that the server does not use itself. Call it at most once.
func (s *Server) Mount(h http.Handler) { s.server.Mount(h) }

// Addr is the address that is served, or Off.
func (s *Server) Addr() string { return s.server.Addr }

// Close stops serving; requests under way have until ctx ends.
func (s *Server) Close(ctx context.Context) error { return s.server.Close(ctx) }

// Follow makes health and status speak of a relay; nil returns to saying state.
func (s *Server) Follow(status func() event.Status, state string) {
	if status != nil {
		s.tracker.Run(status)
	} else {
		s.tracker.Enter(condition.Starting, "", errors.New(state))
	}
}

// WaitForKafka is Follow(nil, state) for a relay whose database answered: it is ready, since a Kafka
// that is away at the start counts no more than one that goes away later.
func (s *Server) WaitForKafka(state string) {
	s.tracker.Enter(condition.Starting, condition.Kafka, errors.New(state))
}

// RelayStatus is one relay in the status document. Its fields are those of /api/v1/status, which docs/reference/api.md describes.
type RelayStatus = condition.Status

// Status describes the relay of this process.
func (s *Server) Status() RelayStatus { return s.condition().Status() }
