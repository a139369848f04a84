package run

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/text/reload"
)

// mountConsole puts a console on the listener. It needs neither the database nor Kafka.
type mountConsole func(context.Context, *endpoints.Server, *access.Control) (stop func())

// process is what runs around the work of one outbox or many.
type process struct {
	shown   endpoints.Options
	console mountConsole
	host    *host
}

// serve starts the HTTP server, then the console and then the work, and stops them in reverse order. The work is app.work in
// run.go, for one outbox or for each of a supervisor's. It gets the server's address, and says why it has ended if ctx has not.
func (p process) serve(ctx context.Context, o Options, work func(context.Context, string) (string, error)) error {
	server, err := endpoints.Listen(ctx, o.Config.HTTP.Listen, p.shown)
	if err != nil {
		return err
	}
	log := p.shown.Log
	reload.SetLogger(log)
	// A service manager learns of the end when it begins, not when all is drained.
	stopping := sync.OnceFunc(func() { o.Notify("STOPPING=1") })
	defer stopping()
	// HTTP goes last, so that health stays truthful while the relay drains.
	defer func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = server.Close(closing)
	}()
	console := &lazyConsole{mount: func() (func(), error) {
		control, err := access.New(o.Config, log)
		if err != nil {
			return nil, err
		}
		if o.OnConsole != nil {
			o.OnConsole(server.Addr, control)
		}
		return p.console(context.WithoutCancel(ctx), server, control), nil
	}}
	defer console.close()
	if o.Config.HTTP.Listen != config.Off || p.host != nil && p.host.asked.isOpen() {
		if err := console.start(); err != nil {
			if p.host != nil {
				p.host.consoleFailed = true
			}
			return err
		}
	}
	if p.host != nil {
		p.host.run.Store(&hostedRun{Server: server, console: console})
		defer p.host.run.Store(nil)
	}
	told := make(chan struct{})
	unhook := context.AfterFunc(ctx, func() {
		defer close(told)
		log.Info("shutting down; draining in-flight events", "at_most", o.Config.ShutdownTimeout().String())
		stopping()
	})
	why, err := work(ctx, server.Addr)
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

// lazyConsole is mounted at most once, and never after close.
type lazyConsole struct {
	mount func() (stop func(), err error)
	once  sync.Once
	stop  func()
	err   error
}

func (c *lazyConsole) start() error {
	c.once.Do(func() { c.stop, c.err = c.mount() })
	return c.err
}

func (c *lazyConsole) close() {
	if c.once.Do(func() { c.err = errNotRunning }); c.err == nil {
		c.stop()
	}
}
