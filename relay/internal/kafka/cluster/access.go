// Package cluster is how a relay or a command reaches Kafka. Everything above it receives an Access, so the client properties
// are parsed once and one token serves every connection.
package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/share"
)

// Properties is config.Properties.
type Properties interface {
	Current() map[string]string
	Reload() (map[string]string, error)
	Reloadable() bool
}

// Access holds an outbox's Kafka settings and credentials. It holds no connection, because producers, group members and
// readers need different clients. It is safe for concurrent use.
type Access struct {
	*source
	Shared *share.Set // It is nil unless Sharing has set it.

	network   *conn.Network // It is nil unless Linked has set it.
	connLog   *slog.Logger
	shortIdle bool
}

type source struct {
	properties Properties
	logins     *settings.Logins
	log        *slog.Logger

	mu      sync.Mutex
	parsed  *settings.Config
	notices []settings.Notice
}

// New reads nothing yet. The outboxes of one process pass the same logins, and log hears of rotated credentials. Both may be nil.
func New(properties Properties, logins *settings.Logins, log *slog.Logger) *Access {
	return &Access{source: &source{properties: properties, logins: logins, log: log}}
}

// For returns the Access of another outbox in the same process.
func (s *source) For(properties Properties) *Access { return New(properties, s.logins, s.log) }

// Settings parses the properties until that succeeds, since a file that they name may appear later.
func (s *source) Settings() (settings.Config, []settings.Notice, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.parsed == nil {
		parsed, problems, notices := settings.Parse(s.properties.Current())
		if len(problems) > 0 {
			return parsed, notices, usageErrors(problems)
		}
		if s.properties.Reloadable() || parsed.UsesSASL() {
			parsed = parsed.WithReload(s.properties.Reload, s.logins, s.log)
		}
		s.parsed, s.notices = &parsed, notices
	}
	return *s.parsed, s.notices, nil
}

// Check is a config.Options.CheckKafka.
func Check(properties map[string]string) error {
	_, problems, _ := settings.Parse(properties)
	return usageErrors(problems)
}

func usageErrors(problems diagnosis.List) error {
	errs := make([]error, len(problems))
	for i, p := range problems {
		errs[i] = diagnosis.Usage.New("kafka."+p.Thing, p.Reason).Then(p.Fix)
	}
	return errors.Join(errs...)
}

// Linked returns an Access whose connections share what they learn about the brokers: their addresses, their speed and any
// quota. They write to log, which may be nil, unless they have their own.
func (a Access) Linked(log *slog.Logger) *Access {
	parsed, _, _ := a.Settings() // Connect reports the error.
	a.network, a.connLog = conn.NewNetwork(parsed.Seeds), log
	return &a
}

// ShortIdle returns an Access that soon closes idle connections, unless the properties say otherwise. Clients, and so their
// transactional ids, stay.
func (a Access) ShortIdle() *Access {
	a.shortIdle = true
	return &a
}

// Sharing returns an Access for one of several outboxes in a process.
func (a Access) Sharing(s *share.Set) *Access {
	a.Shared = s
	return &a
}

// Connect makes no request. The caller closes the Conn.
func (a *Access) Connect(o conn.Options) (*conn.Conn, error) {
	parsed, _, err := a.Settings()
	if err != nil {
		return nil, diagnosis.Opaque(err) // Callers decide whether they can do without Kafka, so this is no Diagnosis.
	}
	if a.shortIdle {
		parsed.IdleTimeout = cmp.Or(parsed.IdleTimeout, 20*time.Second)
	}
	o.Logger, o.Shared = cmp.Or(o.Logger, a.connLog), a.Shared
	return conn.New(parsed, a.network, o)
}

// Reach is conn.Conn.Reach.
func (a *Access) Reach(ctx context.Context) error {
	c, err := a.Connect(conn.Options{})
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Reach(ctx)
}

// Client returns a client that the caller closes. Options in more win over the properties.
func (a *Access) Client(more ...kgo.Opt) (*kgo.Client, error) {
	c, err := a.Connect(conn.Options{})
	if err != nil {
		return nil, err
	}
	client, err := kgo.NewClient(append(c.ClientOptions(more...), kgo.WithHooks(onClose(c.Close)))...)
	if err != nil {
		c.Close()
	}
	return client, err
}

// TransactionTimeout returns transaction.timeout.ms, or 0 if that is not set.
func (a *Access) TransactionTimeout() time.Duration {
	if parsed, _, _ := a.Settings(); parsed.TransactionTimeoutSet {
		return parsed.TransactionTimeout
	}
	return 0
}

type onClose func()

func (f onClose) OnClientClosed(*kgo.Client) { f() }

// WithClient calls use with a client, and then closes it.
func (a *Access) WithClient(ctx context.Context, use func(*kgo.Client) error, more ...kgo.Opt) error {
	client, err := a.Client(append(more, kgo.WithContext(ctx))...)
	if err != nil {
		return err
	}
	defer client.Close()
	return use(client)
}

// WithControlTopic calls use with an outbox's control topic, on a connection of its own. log may be nil.
func (a *Access) WithControlTopic(outbox string, log *slog.Logger, use func(*control.Topic) error) error {
	c, err := a.Connect(conn.Options{Logger: log})
	if err != nil {
		return err
	}
	defer c.Close()
	return use(control.New(c, control.Options{Outbox: outbox}))
}
