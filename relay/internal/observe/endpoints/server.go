// Package endpoints serves a process's health, metrics and status, on a listener or in a service's own mux.
package endpoints

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// Off is the address of a server without a listener.
const Off = "off"

// Options say what a Server shows.
type Options struct {
	Metrics prometheus.Gatherer
	Log     *slog.Logger
	// Condition is that of the only outbox. With Outboxes, it is that of their discovery.
	Condition func() condition.Condition
	Outbox    string // It is the name of the only one, if that is known.
	Outboxes  func() map[string]condition.Condition
}

// Server is up before any relay is, and outlives them all.
type Server struct {
	Options
	Addr string // It is the address that is served, or Off.

	http   *http.Server
	mux    *http.ServeMux
	paths  []string    // These are the server's own, which ignore the console's prefix.
	anyRan atomic.Bool // It stays true if that outbox is removed.
}

// Listen binds addr, unless that is Off, and begins to serve.
func Listen(ctx context.Context, addr string, o Options) (*Server, error) {
	s := &Server{Options: o, Addr: Off}
	s.route()
	if addr == Off {
		return s, nil
	}
	ln, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, listenError(addr, err)
	}
	s.Addr = ln.Addr().String()
	s.http = &http.Server{Handler: secured(s.mux), ReadTimeout: 5 * time.Second, WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(s.Log.Handler(), slog.LevelDebug)}
	go func() {
		if err := s.http.Serve(ln); err != nil && !errors.Is(err, http.ErrServerClosed) {
			s.Log.Error("HTTP server failed", "error", err)
		}
	}()
	return s, nil
}

func (s *Server) route() {
	s.mux = http.NewServeMux()
	own := http.NewServeMux() // answers 405 on these paths, whatever is mounted
	for path, h := range map[string]http.Handler{
		"/metrics":       promhttp.HandlerFor(s.Metrics, promhttp.HandlerOpts{EnableOpenMetrics: true}),
		"/livez":         probe(s.live),
		"/healthz":       probe(s.live),
		"/readyz":        probe(s.readyOrStarted),
		"/api/v1/status": http.HandlerFunc(s.serveStatus),
	} {
		own.Handle("GET "+path, h)
		s.mux.Handle(path, own)
		s.paths = append(s.paths, path)
	}
}

func listenError(addr string, err error) error {
	e := diagnosis.Conflict.New("http.listen "+addr, err.Error()).Wrap(err).
		Say("choose a free port with --set http.listen=127.0.0.1:8081, or disable HTTP with --set http.listen=off")
	var noHost *net.DNSError
	switch {
	case errors.Is(err, fs.ErrPermission):
		e.Kind, e.Fix = diagnosis.Permission, diagnosis.Say("use port 1024 or higher")
	case errors.Is(err, syscall.EADDRNOTAVAIL), errors.As(err, &noHost):
		e.Kind, e.Fix = diagnosis.Usage, diagnosis.Say("use a local address such as 127.0.0.1:8080, or :8080 for all interfaces")
	}
	return e
}

// Mount serves h on every path that the server does not use itself. Call it at most once.
func (s *Server) Mount(h http.Handler) { s.mux.Handle("/", h) }

// Close stops serving; requests under way have until ctx ends.
func (s *Server) Close(ctx context.Context) error {
	if s.http == nil {
		return nil
	}
	return s.http.Shutdown(ctx)
}

// serveStatus needs no token, so its remedies leave out the relay's command line, with its paths and addresses.
func (s *Server) serveStatus(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	_ = json.NewEncoder(w).Encode(map[string]any{"relays": s.relays(r)})
}

// relays describes the outboxes, worst first, or the one that the request names.
func (s *Server) relays(r *http.Request) []condition.Status {
	all, rank, only := []condition.Status{}, map[string]int{}, r.URL.Query().Get("outbox")
	if s.Outboxes == nil {
		if only == "" || s.Outbox == "" || only == s.Outbox {
			all = append(all, s.Condition().Status())
		}
		return all
	}
	for name, outbox := range s.Outboxes() {
		if only != "" && only != name {
			continue
		}
		st := outbox.Status()
		st.Outbox = name
		switch {
		case whyNotReady(outbox) != nil:
			rank[name] = 3
		case st.Stalled != "":
			rank[name] = 2
		case st.KafkaTrouble != "" || st.SourceTrouble != "" || st.UnmarkedEvents > 0 || st.BlockedKeys > 0:
			rank[name] = 1
		}
		all = append(all, st)
	}
	slices.SortFunc(all, func(a, b condition.Status) int {
		return cmp.Or(rank[b.Outbox]-rank[a.Outbox], cmp.Compare(a.Outbox, b.Outbox))
	})
	return all
}

// secured sets the headers that keep a browser from guessing and framing.
func secured(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("X-Frame-Options", "DENY")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		w.Header().Set("Cache-Control", "no-store")
		h.ServeHTTP(w, r)
	})
}
