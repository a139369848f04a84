package app

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/console/access"
)

// mountConsole puts a console on the listener. It needs neither the database nor Kafka.
type mountConsole func(context.Context, *api.Server, *access.Control) (stop func())

// serve is the life of a process around its work, with one outbox or many. It closes the server.
// work says why it has ended if ctx has not.
func serve(ctx context.Context, o Options, log *slog.Logger, server *api.Server, console mountConsole, work func(context.Context) (string, error)) error {
	// A service manager learns of the end when it begins, not when all is drained.
	stopping := sync.OnceFunc(func() { o.Notify("STOPPING=1") })
	defer stopping()
	// HTTP goes last, so that health stays truthful while the relay drains.
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = server.Close(closing)
	}()
	if o.Config.HTTP.Listen != config.Off {
		control, err := access.New(o.Config, log)
		if err != nil {
			return err
		}
		defer console(context.WithoutCancel(ctx), server, control)()
	}
	told := make(chan struct{})
	unhook := context.AfterFunc(ctx, func() {
		defer close(told)
		log.Info("shutting down; draining in-flight events", "at_most", o.Config.ShutdownTimeout().String())
		stopping()
	})
	why, err := work(ctx)
	if !unhook() {
		<-told // a line that has begun is over before the last one, and before the caller goes on
	}
	if ctx.Err() != nil {
		why = "shutdown requested"
	}
	if err == nil {
		log.Info("postrider stopped", "because", why)
	}
	return err
}
