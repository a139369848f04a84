package settings

import (
	"log/slog"
	"maps"
	"sync"
	"time"
)

// RotationGrace is how long a new password may take to reach the relay's files after the brokers have switched to it.
const RotationGrace = 15 * time.Minute

// WithReload returns a Config that calls properties before each connection and authentication, and uses the ssl.* and
// sasl.* values it returns. Invalid values are logged, and the last valid ones stay in use. Other properties,
// security.protocol and sasl.mechanism do not change.
func (c *Config) WithReload(properties func() (map[string]string, error), log *slog.Logger) Config {
	initial, reloading := *c, *c
	r := &rotation{config: &initial, read: properties, log: log}
	if log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	reloading.reloaded = r.current
	return reloading
}

// Reloads reports whether the Config comes from WithReload.
func (c *Config) Reloads() bool { return c.reloaded != nil }

// credentials returns the Config whose TLS and SASL settings are current.
func (c *Config) credentials() *Config {
	if c.reloaded == nil {
		return c
	}
	return c.reloaded()
}

type rotation struct {
	read func() (map[string]string, error)
	log  *slog.Logger

	mu         sync.Mutex
	config     *Config
	properties map[string]string // of config; nil before the first reload
	lastError  string
}

func (r *rotation) current() *Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.reload(); err == nil {
		r.lastError = ""
	} else if err.Error() != r.lastError {
		r.lastError = err.Error()
		r.log.Warn("cannot reload the Kafka credentials; keeping the previous ones", "error", r.lastError)
	}
	return r.config
}

func (r *rotation) reload() error {
	properties, err := r.read()
	if err != nil || maps.Equal(properties, r.properties) {
		return err
	}
	next, problems, _ := Parse(properties)
	switch {
	case len(problems) > 0:
		return problems[0]
	case next.Protocol != r.config.Protocol || next.Mechanism != r.config.Mechanism:
		return Problem{Property: "security.protocol or sasl.mechanism", Reason: "has changed", Fix: "restart to apply it"}
	case r.properties != nil:
		r.log.Info("Kafka credentials reloaded")
	}
	r.config, r.properties = &next, maps.Clone(properties)
	return nil
}
