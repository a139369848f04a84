package run

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/ops/roster"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// EmbedOptions is app.EmbedOptions.
type EmbedOptions struct {
	Settings   map[string]string
	File       string
	Logger     *slog.Logger
	Registerer prometheus.Registerer
}

// Embedded implements app.Embedded, whose comments say what each method promises.
type Embedded struct {
	options    Options
	woken      atomic.Bool
	host       *host
	running    atomic.Bool
	supervisor atomic.Pointer[supervisor] // while it runs an outboxes list
}

// Embed checks the configuration, and connects to nothing.
func Embed(o EmbedOptions) (*Embedded, error) {
	var flags []config.Flag
	for _, key := range slices.Sorted(maps.Keys(o.Settings)) { // a section sorts before the keys that refine it
		flags = append(flags, config.Flag{Name: "Settings", Key: key, Value: o.Settings[key]})
	}
	host, _ := os.Hostname() // only the default of relay.name
	loaded, err := config.Load(config.Options{
		File: o.File, Flags: flags, Hostname: host,
		CheckKafka: cluster.Check,
	})
	if err != nil {
		return nil, err
	}
	if _, set := loaded.Origins["http.listen"]; !set {
		loaded.HTTP.Listen = config.Off
	}
	outboxes := roster.Settings(loaded)
	for _, l := range outboxes {
		// The remedy of config.Options.Require is an environment variable, which Embed does not read.
		if err := roster.Require(l, "in EmbedOptions.Settings", "database.url", "kafka.bootstrap.servers"); err != nil {
			return nil, err
		}
		if problems := store.DriverProblems(l); len(problems) > 0 {
			return nil, problems
		}
	}
	if problems := append(format.FileProblems(outboxes), consoleProblems(loaded)...); len(problems) > 0 {
		return nil, problems
	}
	if o.Logger == nil {
		o.Logger = slog.Default()
	}
	for _, notice := range loaded.Notices {
		o.Logger.Info("configuration notice", "notice", notice)
	}
	in := embeddedInvocation(o.File, flags, loaded)
	options := Options{Config: &loaded.Config, Logger: in.Logger(o.Logger), Invocation: in, Version: moduleVersion(), Wake: make(wakeups, 1)}
	return &Embedded{options: options, host: newHost(options, o.Registerer)}, nil
}

// Run relays until ctx ends.
func (e *Embedded) Run(ctx context.Context) error {
	if !e.running.CompareAndSwap(false, true) {
		return errors.New("the relay is already running; wait for Run to return before calling it again")
	}
	defer e.running.Store(false)
	err := completeError(e.host.invocation, e.run(ctx), diagnosis.Message)
	e.host.ended(err)
	return err
}

func (e *Embedded) run(ctx context.Context) error {
	if len(e.options.Config.Outboxes()) > 0 {
		s := newSupervisor(e.options)
		s.host = e.host
		if e.host.registerer != nil {
			s.registerers = append(s.registerers, e.host.registerer)
		}
		e.supervisor.Store(s)
		defer e.supervisor.Store(nil)
		return s.run(ctx)
	}
	a := newApp(e.options, nil, nil)
	a.woken, a.host = &e.woken, e.host
	if e.host.registerer != nil {
		registerer := prometheus.WrapRegistererWith(prometheus.Labels{"outbox": a.cfg.Outbox.Name}, e.host.registerer)
		if err := registerer.Register(a.collector()); err != nil {
			return registrationError(a.cfg.Outbox.Name, err)
		}
		defer registerer.Unregister(a.collector())
	}
	return a.run(ctx)
}

// Wake makes every idle outbox poll now.
func (e *Embedded) Wake() {
	e.woken.Store(true)
	task.Signal(e.options.Wake)
	if s := e.supervisor.Load(); s != nil {
		for _, o := range s.all() {
			o.wake.signal()
		}
	}
}

// WakeOutbox is Wake for the outbox with that outbox.name. An unknown name is ignored.
func (e *Embedded) WakeOutbox(name string) {
	if s := e.supervisor.Load(); s != nil {
		if o := s.find(name); o != nil {
			o.wake.signal()
		}
	} else if name == e.options.Config.Outbox.Name {
		e.Wake()
	}
}

func registrationError(outbox string, err error) error {
	e := diagnosis.Conflict.New(fmt.Sprintf("metrics of outbox %q", outbox), err.Error()).Wrap(err).
		Say("use another registry, or rename the relay's metrics with prometheus.WrapRegistererWithPrefix")
	if errors.As(err, new(prometheus.AlreadyRegisteredError)) {
		e.Reason = "already registered by a running relay"
		e.Fix = diagnosis.Say("give each outbox its own outbox.name, or wait for the previous Run to return")
	}
	return e
}

// moduleVersion is the version of the relay that the service was built with.
func moduleVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		for _, dep := range info.Deps {
			if dep.Path == "github.com/postrider/postrider/relay" {
				return dep.Version
			}
		}
	}
	return "(devel)"
}
