package run

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/task"
)

// slowAnswer is how long a server may be silent before that is worth a line: ports that take a
// connection and say nothing are noticed only when the attempt has timed out.
const slowAnswer = 3 * time.Second

// await calls open until it succeeds, as long as it fails for a server that does not answer or has withdrawn access.
// Each new reason is one line, and so is a first attempt that takes long.
func (a *app) await(ctx context.Context, what condition.Server, open func(context.Context) error) error {
	silent := a.address(what) + " has not answered yet; check the host and port"
	if what == condition.Database { // The first attempt also reads the table, and a migration's lock looks the same as silence.
		silent += ", and look for a lock on the outbox table"
	}
	return a.awaitStep(ctx, what, silent, open)
}

// awaitStep is await for a server that has already answered. Until the first attempt ends, pending is the reason for the wait.
func (a *app) awaitStep(ctx context.Context, what condition.Server, pending string, open func(context.Context) error) error {
	wait, said := task.FirstWait, ""
	a.condition.Enter(condition.Waiting, what, errors.New(pending))
	warned := make(chan struct{})
	slow := time.AfterFunc(slowAnswer, func() {
		defer close(warned)
		a.log.Warn("waiting for "+string(what), "error", pending)
	})
	for {
		err := open(ctx)
		told := !slow.Stop() // there was a line: the slow attempt's, or that of one which failed
		if told && said == "" {
			<-warned // a line that has begun is over before anything else is said
		}
		if err == nil {
			a.condition.Enter(condition.Starting, what, nil)
			if told {
				a.log.Info("connected to " + string(what))
				a.o.Notify("STATUS=") // the service manager shows the last word until there is another
			}
			return nil
		}
		setup := diagnosis.As(err)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if setup == nil || !a.waitsOut(err) && setup.Kind != diagnosis.Unreachable {
			return err
		}
		if line := setup.Error(); line != said {
			said = line
			a.waits(what, setup)
		}
		if !task.Sleep(ctx, wait) {
			return ctx.Err()
		}
		wait = min(wait*2, task.LongestWait)
	}
}

// address is where what is waited for should be, without user and password.
func (a *app) address(what condition.Server) string {
	if what == condition.Kafka {
		return a.cfg.Kafka.Reveal()["bootstrap.servers"]
	}
	u, err := dburl.Parse(a.cfg.DatabaseURL())
	if err != nil || u.Host == "" {
		return string(what)
	}
	return u.Host
}

// waits tells the log, health and the service manager what the start waits for, and why.
func (a *app) waits(what condition.Server, why error) {
	a.log.Warn("waiting for "+string(what), "error", why)
	a.condition.Enter(condition.Waiting, what, why)
	a.o.Notify("STATUS=waiting for " + string(what))
}
