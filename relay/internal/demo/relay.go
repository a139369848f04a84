package demo

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/run"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/schema"
)

// config describes the demo's relay as a configuration file would.
func (d *Demo) config() *config.Config {
	cfg := config.Default()
	cfg.Database.URL = config.NewSecret(databaseURL(d.ordersPath()))
	cfg.Kafka = config.Properties{"bootstrap.servers": config.NewSecret(d.Kafka())}
	cfg.Outbox.Name, cfg.Relay.Name, cfg.Relay.Lanes, cfg.Relay.ShutdownTimeout = outboxName, outboxName, 16, 3*time.Second
	cfg.Routes = []config.Route{{Match: config.Match{AggregateType: aggregateType}, Topic: topicName}}
	cfg.HTTP.Listen = cmp.Or(d.o.Listen, config.Off)
	return &cfg
}

// openRelay starts the relay that postrider run would, and returns once its console is served, if it has one.
func (d *Demo) openRelay(ctx context.Context) error {
	cfg := d.config()
	if _, err := (schema.Layout{}).ApplyAudit(ctx, d.orders, outbox.SQLite); err != nil {
		return err
	}
	admin, err := store.Open(ctx, store.NewTarget(cfg), store.Repair)
	if err != nil {
		return fmt.Errorf("open the outbox: %w", err)
	}
	d.admin = admin.Queue()
	d.later(func() { _ = admin.Close() })

	link := make(chan string, 1)
	o := run.Options{Config: cfg, Logger: d.o.Logger, Version: "demo", Wake: d.wake, OnConsole: func(address string, control *access.Control) {
		link <- fmt.Sprintf("http://%s/sign-in?token=%s", browsable(address), control.Generate("demo", access.Operator))
	}}
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	ended := d.spawn(func() error { return d.relayError(run.Single(running, o)) })
	d.later(func() { stop(); <-ended })
	if cfg.HTTP.Listen != config.Off {
		select {
		case d.consoleURL = <-link:
		case <-ended:
		}
	}
	return d.failure()
}

func (d *Demo) relayError(err error) error {
	if setup := diagnosis.As(err); setup != nil && setup.Thing == "http.listen "+d.o.Listen {
		setup.Thing, setup.Fix = "--listen "+d.o.Listen, diagnosis.Say("use a free host:port, or omit the flag")
	} else if err != nil {
		return fmt.Errorf("relay stopped: %w", err)
	}
	return err
}

func (d *Demo) wakeRelay() { task.Signal(d.wake) }

// ConsoleURL is an address that signs in to the web console as an operator, or "" without Options.Listen.
func (d *Demo) ConsoleURL() string { return d.consoleURL }

// browsable replaces a wildcard address, which browsers refuse.
func browsable(addr string) string {
	if host, port, _ := net.SplitHostPort(addr); net.ParseIP(host).IsUnspecified() {
		return "127.0.0.1:" + port
	}
	return addr
}
