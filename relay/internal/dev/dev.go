// Package dev is postrider dev: the real relay and console, on an embedded broker whose data is in a directory.
//
// Its one danger is that it marks real events as sent to a throwaway broker. settings.go keeps the environment and the user's
// file from choosing the database, and guard.go decides whether a database may be used without asking. supervise.go asks it again
// whenever the database has been away.
package dev

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/dev/broker"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// InMemory is true where the broker keeps no files. kfake renames files that it has open, which Windows refuses.
const InMemory = runtime.GOOS == "windows"

// watchInterval is the time between two looks at the directory or the database.
const watchInterval = 400 * time.Millisecond

// Options are the command's flags, and the parts of the command line that it calls.
type Options struct {
	Dir         string
	DatabaseURL string // If it is empty, the database is a file in Dir.
	KafkaListen string
	Listen      string // If it is empty, the console takes DefaultListen or a free port.
	NoRelay     bool
	Source      config.Options    // It has the user's file, flags and environment.
	Invocation  advice.Invocation // It completes the suggested commands.

	Version, Revision string

	Logger       func(*config.Config) *slog.Logger // It is used only if the user has chosen a log.format.
	Notice       func(text string)
	Confirm      func(context.Context, Findings) error
	CreateTables func(context.Context, *config.Loaded) error
	Ready        func(Addresses)
	Print        func(line string) // It gets the lines about events, which contain the user's text.
	Warn         func(line string) // It gets the relay's log, likewise.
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
	s := &session{Options: o, dir: dir, at: Addresses{Kafka: listener.Addr().String()}, feed: &feed{}, ready: make(chan struct{})}
	files := dir.file(brokerDir)
	if InMemory {
		files = ""
	}
	kafka, err := broker.Start(ctx, files, listener, s.topicRefused)
	if err != nil {
		return dir.damaged(err)
	}
	if err = s.serve(ctx); dir.isGone() { // A clean stop would write the broker's files again.
		dir.removeRemains()
		return dir.goneError()
	}
	kafka.Close()
	return err
}

// session is one run of the broker, the relay and the console.
type session struct {
	Options
	dir     *directory
	at      Addresses
	loaded  *config.Loaded
	history history
	place   place      // It is the database that the guard has accepted.
	pin     *store.Pin // It belongs to the current engine.

	feed  *feed
	ready chan struct{} // It is closed when the first screen is due.
}

func (s *session) serve(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	defer task.Background(ctx, task.Repeat(watchInterval, func(context.Context) time.Duration {
		if s.dir.isGone() {
			stop()
		}
		return watchInterval
	}))()
	defer task.Background(context.WithoutCancel(ctx), s.print)()
	if !s.NoRelay {
		if err := s.prepare(ctx); err != nil {
			return err
		}
		return s.relay(ctx)
	}
	if err := s.dir.remove(ConfigFile); err != nil { // It would join this broker to a database that nothing has checked.
		return err
	}
	close(s.ready)
	<-ctx.Done()
	return nil
}

// print shows the first screen, and then the lines about events.
func (s *session) print(ctx context.Context) {
	select {
	case <-s.ready:
		s.Ready(s.at)
		s.feed.run(ctx.Done(), s.Print)
	case <-ctx.Done():
	}
}

func (s *session) topicRefused(topic, existing string) {
	s.feed.say(fmt.Sprintf("refused   the topic %.249s, because %s exists and some file systems ignore case; use one spelling, or rename one", topic, existing))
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
	if err := s.checkForgottenRules(); err != nil {
		return err
	}
	if problems := format.FileProblems([]*config.Loaded{s.loaded}); len(problems) > 0 {
		return problems
	}
	if err := s.takeDatabase(ctx); err != nil {
		return err
	}
	if err := s.markRules(); err != nil {
		return err
	}
	// This comes last, so that the file never leads to a database that was refused.
	s.at.ConfigFile = s.dir.file(ConfigFile)
	return s.dir.write(ConfigFile, text)
}
