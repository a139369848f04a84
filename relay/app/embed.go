package app

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/run"
)

// EmbedOptions configures a relay that runs inside a service. Settings or File must set database.url and
// kafka.bootstrap.servers. POSTRIDER_* environment variables are not read.
type EmbedOptions struct {
	// Settings holds configuration keys and values, as for postrider --set. They override File.
	Settings map[string]string
	// File is the path of an optional YAML configuration file.
	File string
	// Logger defaults to slog.Default(). The keys log.level and log.format have no effect.
	Logger *slog.Logger
	// Registerer, if not nil, holds the relay's metrics for the duration of Run. Every metric has an
	// "outbox" label with the value of outbox.name.
	Registerer prometheus.Registerer
}

// Embedded is a relay inside a service. It leaves the garbage collector alone, and opens no listener unless
// http.listen is set. Create one with [Embed].
type Embedded struct{ relay *run.Embedded }

// Embed validates the configuration and returns a relay that has not connected yet. Its error lists all
// invalid settings.
func Embed(o EmbedOptions) (*Embedded, error) {
	relay, err := run.Embed(run.EmbedOptions(o))
	if err != nil {
		return nil, err
	}
	return &Embedded{relay}, nil
}

// Run relays until ctx is canceled, then drains in-flight events and returns nil. It waits out database and
// Kafka outages and, once it has worked, lost credentials and privileges. An error means that an operator must act.
// The service can still write events, so it should log the error and call Run again after a pause. Run fails in the
// same way until the cause is fixed.
func (e *Embedded) Run(ctx context.Context) error { return e.relay.Run(ctx) }

// Wake makes an idle relay poll now. Call it after committing a transaction that wrote events. It never blocks
// and is safe to call from any goroutine, whether or not the relay is running. It affects latency only, and
// does not reach relays in other processes. With an outboxes list it wakes them all; prefer [Embedded.WakeOutbox].
func (e *Embedded) Wake() { e.relay.Wake() }

// WakeOutbox is Wake for the outbox with that outbox.name. An unknown name is ignored.
func (e *Embedded) WakeOutbox(name string) { e.relay.WakeOutbox(name) }

// Ready returns nil when /readyz would answer 200, and otherwise the reason that it would give. It is an error
// before Run and after Run has returned. Like /readyz it ignores Kafka outages, and with an outboxes list one ready
// outbox is enough. It queries no server, needs no listener, and is safe to call from any goroutine.
//
// If Run has failed, Ready wraps its error until a later Run has passed the startup checks.
// Use it for alerts. It should not stop the service's own traffic, because events wait in the table.
func (e *Embedded) Ready() error { return e.relay.Ready() }

// Handler returns what the listener of http.listen serves, with the same access rules, for the service's own mux: the
// console, its API, /metrics, /livez, /healthz, /readyz and /api/v1/status. The last five need no token, and neither
// do the console's totals unless http.auth is set.
//
// To serve them below a path, set http.path_prefix to it and mount the handler there, without [http.StripPrefix].
// The handler answers 503 with the cause while the relay is not running, and serves every later Run. If Handler is
// called before Run, an unusable token file is an error of Run. Otherwise it is logged, and the handler answers 503.
// With the build tag postrider_slim there is no console, and its paths answer 404.
func (e *Embedded) Handler() http.Handler { return e.relay.Handler() }
