// Package dev is postrider dev: the real relay and console, on an embedded broker whose data is in a directory.
//
// Its one danger is that it marks real events as sent to a throwaway broker. settings.go keeps the environment and the user's
// file from choosing the database, and guard.go decides whether a database may be used without asking.
package dev

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/dev/broker"
	"github.com/postrider/postrider/relay/internal/devlink"
	"github.com/postrider/postrider/relay/internal/encoder"
	"github.com/postrider/postrider/relay/internal/store"
)

// Options are the command's flags, and the parts of the command line that it calls.
type Options struct {
	Dir         string
	DatabaseURL string // If it is empty, the database is a file in Dir.
	KafkaListen string
	Listen      string // If it is empty, the console takes DefaultListen or a free port.
	NoRelay     bool
	Source      config.Options // It has the user's file, flags and environment.

	Version, Revision string

	Logger       func(*config.Config) *slog.Logger
	Notice       func(text string)
	Confirm      func(context.Context, Findings) error
	CreateTables func(context.Context, *config.Loaded) error
	Ready        func(Addresses)
	Print        func(line string) // It gets the lines about events, which contain the user's text.
}

// Addresses say where everything is. With NoRelay, there is only the broker.
type Addresses struct {
	Kafka      string
	Database   string // It has no password.
	Console    string // It signs in.
	ConfigFile string
	Config     *store.Target
}

// Run serves until ctx ends.
func Run(ctx context.Context, o Options) error {
	kafkaAddress, err := loopback("--kafka-listen", o.KafkaListen)
	if err != nil {
		return err
	}
	// The lock comes before the ports, because it better explains a second start.
	dir, err := openDirectory(o.Dir)
	if err != nil {
		return err
	}
	defer dir.close()
	listener, err := listen(ctx, "--kafka-listen", kafkaAddress)
	if err != nil {
		return err
	}
	defer func() { _ = listener.Close() }()
	kafka, err := broker.Start(ctx, dir.file(brokerDir), listener)
	if err != nil {
		return dir.damaged(err)
	}
	defer kafka.Close()
	if o.NoRelay {
		if err := dir.remove(ConfigFile); err != nil { // It would join this broker to a database that nothing has checked.
			return err
		}
		o.Ready(Addresses{Kafka: listener.Addr().String()})
		<-ctx.Done()
		return nil
	}
	s := &session{Options: o, dir: dir, at: Addresses{Kafka: listener.Addr().String(), ConfigFile: dir.file(ConfigFile)}}
	if err := s.prepare(ctx); err != nil {
		return err
	}
	return s.relay(ctx)
}

// session is one run of the relay and the console.
type session struct {
	Options
	dir    *directory
	at     Addresses
	loaded *config.Loaded
}

// prepare checks all that it can before it changes the database.
func (s *session) prepare(ctx context.Context) (err error) {
	console := config.Off
	if s.Listen != config.Off {
		var reserved net.Listener
		if reserved, err = listenForConsole(ctx, s.Listen); err != nil {
			return err
		}
		defer func() { _ = reserved.Close() }() // The relay listens there next.
		console = reserved.Addr().String()
	}
	text, err := s.configure(console)
	if err != nil {
		return err
	}
	if problems := encoder.FileProblems([]*config.Loaded{s.loaded}); len(problems) > 0 {
		return problems
	}
	if err := s.takeDatabase(ctx); err != nil {
		return err
	}
	// This comes last, so that the file never leads to a database that was refused.
	return s.dir.write(ConfigFile, text)
}

func (s *session) relay(ctx context.Context) error {
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	events, ready, stopped := &feed{}, make(chan struct{}), make(chan struct{})
	isReady := sync.OnceFunc(func() { close(ready) })
	var printing sync.WaitGroup
	printing.Go(func() {
		select {
		case <-ready:
			s.Ready(s.at)
			events.run(stopped, s.Print)
		case <-stopped:
		}
	})
	defer printing.Wait()
	defer close(stopped)

	cfg, pin := s.at.Config, &store.Pin{Broken: func() error { stop(errOtherServer); return context.Canceled }}
	watching := observer{feed: events, pin: pin, ready: isReady}
	err := devlink.Run(running, app.Options{Config: &cfg.Config, Logger: s.Logger(&cfg.Config), Version: s.Version, Revision: s.Revision}, devlink.Observer{
		SignIn:  func(token string) { s.at.Console = "http://" + cfg.HTTP.Listen + "/sign-in?token=" + token },
		Events:  watching,
		Lanes:   watching.LanesOwned,
		Standby: func() { stop(errOtherRelay) },
		Admit:   pin.Hold,
	})
	if ctx.Err() == nil && running.Err() != nil {
		return context.Cause(running)
	}
	if setup := relay.AsSetup(err); setup != nil && setup.Kind == relay.SetupNotFound {
		return &relay.SetupError{Kind: setup.Kind, Thing: setup.Thing, Reason: setup.Reason, Fix: errOtherServer.Fix}
	}
	if err == nil {
		s.recordNewestSent(ctx)
	}
	return err
}
