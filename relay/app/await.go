package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/dburl"
)

// Waits for servers double from firstWait to longestWait: short enough that the relay is at work
// within 5 s of their return (P7).
const (
	firstWait   = 250 * time.Millisecond
	longestWait = 4 * time.Second
)

// slowAnswer is how long a server may be silent before that is worth a line: ports that take a
// connection and say nothing are noticed only when the attempt has timed out.
const slowAnswer = 3 * time.Second

// What is waited for, as the log names it.
const (
	theDatabase = "the database"
	theKafka    = "Kafka"
)

// await calls open until it succeeds, as long as it fails for a server that does not answer or has withdrawn access.
// Each new reason is one line, and so is a first attempt that takes long.
func await[T any](ctx context.Context, a *app, what string, open func() (T, error)) (T, error) {
	var none T
	wait, said := firstWait, ""
	silent := a.address(what) + " has not answered yet; check the host and port"
	a.showWait(what, silent)
	warned := make(chan struct{})
	slow := time.AfterFunc(slowAnswer, func() {
		defer close(warned)
		a.log.Warn("waiting for "+what, "error", silent)
	})
	for {
		got, err := open()
		told := !slow.Stop() // there was a line: the slow attempt's, or that of one which failed
		if told && said == "" {
			<-warned // a line that has begun is over before anything else is said
		}
		if err == nil {
			if told {
				a.log.Info("connected to " + what)
				a.o.Notify("STATUS=") // the service manager shows the last word until there is another
			}
			return got, nil
		}
		setup := relay.AsSetup(err)
		if ctx.Err() != nil {
			return none, ctx.Err()
		}
		if setup == nil || !a.waitsOut(err) && setup.Kind != relay.SetupUnreachable {
			return none, err
		}
		if line := setup.Error(); line != said {
			said = line
			a.waits(what, line)
		}
		if !sleep(ctx, wait) {
			return none, ctx.Err()
		}
		wait = min(wait*2, longestWait)
	}
}

// address is where what is waited for should be, without user and password.
func (a *app) address(what string) string {
	if what == theKafka {
		return a.cfg.Kafka.Reveal()["bootstrap.servers"]
	}
	u, err := dburl.Parse(a.cfg.DatabaseURL())
	if err != nil || u.Host == "" {
		return theDatabase
	}
	return u.Host
}

// waits tells the log, health and the service manager what the start waits for, and why.
func (a *app) waits(what, why string) {
	a.log.Warn("waiting for "+what, "error", why)
	a.showWait(what, why)
	a.o.Notify("STATUS=waiting for " + what)
}

// showWait tells health alone.
func (a *app) showWait(what, why string) {
	state := "waiting for " + what + ": " + why
	if what == theKafka {
		a.server.WaitForKafka(state)
	} else {
		a.server.Follow(nil, state)
	}
}

func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
