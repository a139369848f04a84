package run

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/text/advice"
	"github.com/postrider/postrider/relay/internal/text/httpaddr"
)

var errNotRunning = errors.New("the relay is not running")

// Ready returns nil when /readyz would answer 200.
func (e *Embedded) Ready() error {
	run := e.host.run.Load()
	if f := e.host.unresolved(run); f != nil {
		return f.err
	}
	return completeError(e.host.invocation, run.Ready(), inStatusWords)
}

// Handler returns what the listener of http.listen serves.
func (e *Embedded) Handler() http.Handler {
	e.host.asked.open()
	return e.host
}

// host connects each Run to the service around it. It is nil in a process that only relays.
type host struct {
	asked        *latch                // by Handler
	registerer   prometheus.Registerer // It may be nil.
	prefix       string
	log          *slog.Logger
	run          atomic.Pointer[hostedRun]
	misplacedLog sync.Once
	invocation   advice.Invocation

	failure       atomic.Pointer[runFailure] // It is nil unless the last Run to end has failed.
	consoleFailed bool                       // Only the goroutine of Run uses it.
}

// runFailure says why the relay does not work.
type runFailure struct {
	err    error
	public string // This is the text for clients without a token.
}

// ended records the result of a Run.
func (h *host) ended(err error) {
	var f *runFailure
	if err != nil {
		err = fmt.Errorf("%w: %w", errNotRunning, err)
		f = &runFailure{err, err.Error()}
		if h.consoleFailed { // The error names a token file.
			f.public = errNotRunning.Error() + "; see the service's log"
		}
	}
	h.consoleFailed = false
	h.failure.Store(f)
}

// unresolved returns nil if a relay runs and no earlier failure stands. A new Run looks ready until it meets the
// same cause again, which would reset an alert at each attempt.
func (h *host) unresolved(run *hostedRun) *runFailure {
	f := h.failure.Load()
	if run == nil {
		return cmp.Or(f, &runFailure{errNotRunning, errNotRunning.Error()})
	}
	starting := run.Condition().Checks
	if f == nil || starting == nil {
		return nil
	}
	const again = "\nit is starting again: "
	starting = completeError(h.invocation, starting, inStatusWords)
	return &runFailure{fmt.Errorf("%w"+again+"%w", f.err, starting), f.public + again + starting.Error()}
}

type hostedRun struct {
	*endpoints.Server
	console    *lazyConsole
	failureLog sync.Once
}

func newHost(o Options, registerer prometheus.Registerer) *host {
	prefix, _ := httpaddr.PathPrefix(o.Config.HTTP.PathPrefix) // config.Load has checked it
	return &host{asked: newLatch(), registerer: registerer, prefix: prefix, invocation: o.Invocation, log: o.Logger.With("relay", o.Config.Relay.Name)}
}

// metricsExposed returns a latch that opens once anyone can read the metrics. h may be nil.
func (h *host) metricsExposed(cfg *config.Config) *latch {
	exposed := newLatch()
	if cfg.HTTP.Listen != config.Off || h != nil && h.registerer != nil {
		exposed.open()
	} else if h != nil {
		return h.asked
	}
	return exposed
}

const mountRemedy = "set http.path_prefix to the path where the handler is mounted, such as /postrider, and do not use http.StripPrefix"

func (h *host) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	run := h.run.Load()
	if f := h.unresolved(run); f != nil && (run == nil || r.URL.Path == "/readyz" || r.URL.Path == h.prefix+"/readyz") {
		http.Error(w, f.public, http.StatusServiceUnavailable)
		return
	}
	switch err := run.console.start(); {
	case errors.Is(err, errNotRunning):
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
	case err != nil: // it names a token file, which is not for anonymous clients
		run.failureLog.Do(func() { h.log.Error("cannot start the console", "error", err) })
		http.Error(w, "the console is unavailable; see the relay's log", http.StatusServiceUnavailable)
	case run.Misplaced(r, h.prefix):
		const cause = "the relay's handler is not mounted at http.path_prefix"
		h.misplacedLog.Do(func() { h.log.Warn(cause, "path_prefix", h.prefix, "pattern", r.Pattern, "advice", mountRemedy) })
		http.Error(w, cause+"\n"+mountRemedy, http.StatusNotFound)
	default:
		run.Serve(w, r, h.prefix)
	}
}
