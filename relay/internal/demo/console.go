package demo

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/source/store"
	"github.com/postrider/postrider/schema"
)

// ConsoleURL is an address that signs in to the web console as an operator, or "" without Options.Listen.
func (d *Demo) ConsoleURL() string { return d.consoleURL }

func (d *Demo) openConsole(ctx context.Context) error {
	if d.o.Listen == "" || d.o.Listen == config.Off {
		return nil
	}
	if _, err := (schema.Layout{}).ApplyAudit(ctx, d.orders, outbox.SQLite); err != nil {
		return err
	}
	cfg := store.NewTarget(d.config())
	control, err := access.New(&cfg.Config, d.o.Logger)
	if err != nil {
		return err
	}
	listener, err := metrics.Listen(ctx, d.o.Listen, d.metrics, d.o.Logger)
	if err != nil {
		if setup := event.AsSetup(err); setup != nil {
			setup.Thing, setup.Fix = "--listen "+d.o.Listen, "use a free host:port, or omit the flag"
		}
		return err
	}
	d.consoleURL = fmt.Sprintf("http://%s/sign-in?token=%s", browsable(listener.Addr()), control.Generate("demo", access.Operator))
	d.metrics.Watch(d.admin, d.relay.Status, d.o.Logger)
	listener.Follow(d.relay.Status, "")
	monitor := overview.New(overview.Options{
		Config: cfg, Traffic: d.traffic,
		Relay: func() condition.Condition {
			return condition.Condition{Phase: condition.Running, Engine: d.relay.Status()}
		},
		Store:   func(context.Context) (store.Queue, error) { return d.admin, nil },
		Connect: func(context.Context) (*sql.DB, error) { return openReader(d.ordersPath()) },
	})
	d.later(monitor.Close)
	server := console.New(console.Options{
		Config: cfg, Access: control, Log: d.o.Logger, Overview: monitor,
		Backend: func(context.Context) (*console.Backend, error) {
			return &console.Backend{Store: store.Marked(cfg, d.admin)}, nil
		},
	})
	d.later(server.Close)
	listener.Mount(server)
	d.later(func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = listener.Close(closing)
	})
	return nil
}

// config describes the demo's relay as a configuration file would.
func (d *Demo) config() *config.Config {
	cfg := config.Default()
	cfg.Database.URL = config.NewSecret(databaseURL(d.ordersPath()))
	cfg.Kafka = config.Properties{"bootstrap.servers": config.NewSecret(d.Kafka())}
	cfg.Outbox.Name, cfg.Relay.Name, cfg.Relay.Lanes = outboxName, outboxName, lanes
	cfg.Routes = []config.Route{{Match: config.Match{AggregateType: aggregateType}, Topic: topicName}}
	cfg.HTTP.Listen = d.o.Listen
	return &cfg
}

// browsable replaces a wildcard address, which browsers refuse.
func browsable(addr string) string {
	if host, port, _ := net.SplitHostPort(addr); net.ParseIP(host).IsUnspecified() {
		return "127.0.0.1:" + port
	}
	return addr
}
