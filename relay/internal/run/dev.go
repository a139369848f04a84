//go:build !postrider_slim

package run

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/devlink"
	"github.com/postrider/postrider/relay/internal/observe/endpoints"
	"github.com/postrider/postrider/relay/internal/task"
)

func init() {
	devlink.Run = func(ctx context.Context, options any, o devlink.Observer) error {
		a := newApp(options.(Options), nil)
		a.metrics.CollectRuntime()
		a.dev = &o
		defer task.Background(ctx, func(ctx context.Context) {
			for task.Sleep(ctx, 250*time.Millisecond) {
				if a.condition.Get().Engine.StandbyFor != "" {
					o.Standby()
				}
			}
		})()
		return a.run(ctx, func(ctx context.Context, listener *endpoints.Server, control *access.Control) (stop func()) {
			o.SignIn(control.Generate("dev", access.Operator))
			return a.startConsole(ctx, listener, control)
		})
	}
}
