// Package app puts the example together: which of the services, the relay and the broker run in this process, and how
// they start and stop. It refuses to know what an order is.
package app

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/examples/orders/broker"
	"github.com/postrider/postrider/examples/orders/database"
	"github.com/postrider/postrider/examples/orders/downstream"
	"github.com/postrider/postrider/examples/orders/event"
	"github.com/postrider/postrider/examples/orders/shop"
	"github.com/postrider/postrider/examples/orders/stage"
)

// Options say where things are. The zero value embeds everything.
type Options struct {
	// DatabaseURL is postgres://, mysql://, mariadb://, or sqlite:DIRECTORY. Empty: SQLite files in a new
	// directory, which is removed at the end.
	DatabaseURL string
	// Kafka is the bootstrap servers, with commas, which go with a DatabaseURL. Empty: a broker in this process, which keeps
	// its log with the SQLite files.
	Kafka string
	// KafkaListen is where the embedded broker listens. Defaults to a free port of 127.0.0.1.
	KafkaListen string
	// Listen is where HTTP is served. Defaults to 127.0.0.1:8090.
	Listen string
	// Stage is the stage of the configuration, 1 to 3. Defaults to stage.Default.
	Stage int
	// NoRelay leaves the relay to `postrider run`. The embedded broker always has it in the process.
	NoRelay bool
	// RelayListen is where the relay serves metrics and health. Defaults to a free port of 127.0.0.1.
	RelayListen string
	// Topic is where the events go. Defaults to event.DefaultTopic.
	Topic string
	// GroupPrefix stands before the names of the consumer groups, which are those of the services. Defaults to none.
	GroupPrefix string
	// Outbox is the name of the group of relays. Defaults to the stage's, outbox.
	Outbox string
	// MetricsListen is where Consume serves /metrics and /readyz. Empty: nowhere. All serves them where the orders are.
	MetricsListen string
	// KeyFile holds the keys that encrypt phone numbers. Defaults to a public demo key.
	KeyFile string
	// Crash ends the process at once; with an embedded broker POST /crash calls it. Nil: there is no such path.
	Crash func()
	// Logger defaults to silence.
	Logger      *slog.Logger
	carrier     *carrier // nil where nobody can stop it
	health      *health
	takesOrders bool // The process also runs the order service.

	// Started, when set, is told once HTTP is served.
	Started func(Addresses)
}

// Addresses are where a running example can be reached.
type Addresses struct {
	HTTP      string // host:port, empty without the order service
	Kafka     string // bootstrap servers, empty without
	Directory string // of the SQLite files, empty with a server
}

// ListenAddress is where HTTP is served.
func (o Options) ListenAddress() string { return o.withDefaults().Listen }

func (o Options) errorLog() *log.Logger { return slog.NewLogLogger(o.Logger.Handler(), slog.LevelWarn) }

func (o Options) withDefaults() Options {
	if o.Listen == "" {
		o.Listen = "127.0.0.1:8090"
	}
	if o.RelayListen == "" {
		o.RelayListen = "127.0.0.1:0"
	}
	if o.Stage == 0 {
		o.Stage = stage.Default
	}
	if o.Topic == "" {
		o.Topic = event.DefaultTopic
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.health == nil {
		o.health = newHealth()
	}
	if o.Started == nil {
		o.Started = func(Addresses) {}
	}
	return o
}

// All runs the order service, every service behind it and the relay until ctx ends, with what is not given embedded.
// It returns when all of them have drained.
func All(ctx context.Context, o Options) error {
	o = o.withDefaults()
	if o.DatabaseURL == "" && o.Kafka != "" {
		return errors.New("ORDERS_KAFKA keeps state from earlier runs, which a temporary database would not match; set ORDERS_DATABASE_URL too (for example sqlite:DIRECTORY)")
	}
	set, done, err := o.databases()
	if err != nil {
		return err
	}
	defer done()
	if o.Kafka == "" && set.Directory() == "" {
		return errors.New("the embedded Kafka would lose events that the database server records as sent; set ORDERS_KAFKA too")
	}
	var embedded *broker.Broker
	if o.Kafka == "" {
		if embedded, err = broker.Start(ctx, o.KafkaListen, set.Directory()+"/kafka"); err != nil {
			return err
		}
		defer embedded.Stop()
		o.carrier = &carrier{}
		o.Kafka = embedded.Addr()
	}
	o.takesOrders = true
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return o.serve(ctx, set, embedded) })
	for _, name := range downstream.Names() {
		g.Go(func() error { return o.consume(ctx, set, name) })
	}
	if embedded != nil || !o.NoRelay {
		g.Go(func() error { return o.relay(ctx, set) })
	}
	return g.Wait()
}

// stopped handles the error of a relay or consumer that needs an operator. Orders need only the database, so a process
// that takes them reports the error and goes on.
func (o Options) stopped(part string, err error) error {
	if !o.takesOrders {
		return err
	}
	o.Logger.Error("stopped; fix the cause, then restart the process", "part", part, "error", err.Error())
	o.health.follow(part, func() error { return err })
	return nil
}

// Serve runs the order service alone, which knows its database and nothing else.
func Serve(ctx context.Context, o Options) error {
	o = o.withDefaults()
	set, done, err := o.databases()
	if err != nil {
		return err
	}
	defer done()
	return o.serve(ctx, set, nil)
}

// Consume runs one of the services behind it.
func Consume(ctx context.Context, o Options, name string) error {
	if o.DatabaseURL == "" || o.Kafka == "" {
		return errors.New("a standalone consumer cannot reach another process's embedded database or Kafka; set ORDERS_DATABASE_URL and ORDERS_KAFKA, or run orders all")
	}
	o = o.withDefaults()
	set, done, err := o.databases()
	if err != nil {
		return err
	}
	defer done()
	g, ctx := errgroup.WithContext(ctx)
	if o.MetricsListen != "" {
		ln, err := listen(ctx, o.MetricsListen, "ORDERS_METRICS_LISTEN")
		if err != nil {
			return err
		}
		mux := http.NewServeMux()
		o.health.routes(mux)
		g.Go(func() error { return o.serveHTTP(ctx, ln, mux) })
	}
	o.Started(Addresses{Kafka: o.Kafka, Directory: set.Directory()})
	g.Go(func() error { return o.consume(ctx, set, name) })
	return g.Wait()
}

// databases opens those of the URL, or new ones that the returned function takes away.
func (o Options) databases() (set *database.Set, done func(), err error) {
	url, remove := o.DatabaseURL, func() {}
	if url == "" {
		dir, err := os.MkdirTemp("", "orders-*")
		if err != nil {
			return nil, nil, fmt.Errorf("create a directory for SQLite: %w", err)
		}
		url, remove = "sqlite:"+dir, func() { _ = os.RemoveAll(dir) }
	}
	if set, err = database.Open(url); err != nil {
		remove()
		return nil, nil, err
	}
	set.Partition = o.Stage == 3
	return set, func() { set.Close(); remove() }, nil
}

// stopTimeout bounds the wait for requests that are being answered.
const stopTimeout = 10 * time.Second

// serve answers HTTP and collects payments until ctx ends; embedded may be nil.
func (o Options) serve(ctx context.Context, set *database.Set, embedded *broker.Broker) error {
	s, err := shop.Open(ctx, shop.Options{Database: set, Topic: o.Topic, KeyFile: o.KeyFile, Logger: o.Logger})
	if err != nil {
		return err
	}
	mux, err := o.routes(ctx, set, s, embedded)
	if err != nil {
		return err
	}
	ln, err := listen(ctx, o.Listen, "ORDERS_LISTEN")
	if err != nil {
		return err
	}
	a := Addresses{HTTP: ln.Addr().String(), Kafka: o.Kafka, Directory: set.Directory()}
	o.Logger.Info("accepting orders", "http", a.HTTP, "kafka", a.Kafka, "directory", a.Directory, "stage", o.Stage)

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { s.Collect(ctx); return nil })
	g.Go(func() error { return o.serveHTTP(ctx, ln, mux) })
	o.Started(a)
	return g.Wait()
}
