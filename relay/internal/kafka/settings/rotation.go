package settings

import (
	"log/slog"
	"maps"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

// WithReload returns a Config that calls properties before each connection and authentication, and uses the ssl.* and
// sasl.* values it returns. Invalid values are logged, and the last valid ones stay in use. Other properties,
// security.protocol and sasl.mechanism do not change. logins and log may be nil.
func (c *Config) WithReload(properties func() (map[string]string, error), logins *Logins, log *slog.Logger) Config {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	initial, reloading := *c, *c
	last := &reload.Value[rotated]{Name: "Kafka credentials", Log: log}
	_, _ = last.Get(func(rotated) (rotated, error) { return rotated{config: &initial}, nil })
	reloading.reloaded = func() *Config {
		r, _ := last.Get(func(r rotated) (rotated, error) { return r.next(properties, logins, log) })
		return r.config
	}
	return reloading
}

// credentials returns the Config whose TLS and SASL settings are current.
func (c *Config) credentials() *Config {
	if c.reloaded == nil {
		return c
	}
	return c.reloaded()
}

// rotated is a Config and the properties that it was parsed from, which are nil before the first reload.
type rotated struct {
	config     *Config
	properties map[string]string
}

func (r rotated) next(read func() (map[string]string, error), logins *Logins, log *slog.Logger) (rotated, error) {
	properties, err := read()
	if err != nil || maps.Equal(properties, r.properties) {
		return r, err
	}
	next, problems, _ := Parse(properties)
	switch {
	case len(problems) > 0:
		return r, problems[0]
	case next.Protocol != r.config.Protocol || next.Mechanism != r.config.Mechanism:
		return r, &diagnosis.Diagnosis{Thing: "security.protocol or sasl.mechanism", Reason: "has changed", Fix: diagnosis.Say("restart to apply it")}
	case r.properties != nil:
		log.Info("Kafka credentials reloaded")
	}
	return rotated{logins.share(properties, &next), maps.Clone(properties)}, nil
}
