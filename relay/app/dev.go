//go:build !postrider_slim

package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/devlink"
)

func init() {
	devlink.Run = func(ctx context.Context, options any, o devlink.Observer) error {
		a := newApp(options.(Options), nil)
		a.metrics.CollectRuntime()
		a.extend = func(ctx context.Context, engine *relay.Options) error {
			engine.Hooks = o.Hooks(engine.Hooks)
			return o.Admit(ctx, engine.Store)
		}
		defer background(ctx, func(ctx context.Context) {
			for sleep(ctx, 250*time.Millisecond) {
				if a.outbox.Load() != nil && a.server.Status().StandbyFor != "" { // The server exists once an outbox is open.
					o.Standby()
				}
			}
		})()
		return a.run(ctx, func(ctx context.Context, listener *api.Server, control *access.Control) (stop func()) {
			o.SignIn(control.Generate("dev", access.Operator))
			return a.startConsole(ctx, listener, control)
		})
	}
}
