package run

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/observe/hooks"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// Dev is what postrider dev adds to a relay.
type Dev struct {
	// Supervise replaces the loop that restarts a failed engine. The console keeps running between the calls of engine.
	Supervise func(ctx context.Context, engine func(context.Context) error) error
	// Admit is called each time that the relay has opened the table, before it reads any event.
	Admit func(context.Context, store.Queue) error
	// Events hears what becomes of each event.
	Events hooks.Observer
	// Lanes hears how many lanes the relay has.
	Lanes func(owned int)
	// Standby is called if the relay waits for another to release the table.
	Standby func()
}

func (a *app) workForDev(ctx context.Context) error {
	defer task.Background(ctx, func(ctx context.Context) {
		for task.Sleep(ctx, 250*time.Millisecond) {
			if a.condition.Get().Engine.StandbyFor != "" {
				a.o.Dev.Standby()
			}
		}
	})()
	return a.o.Dev.Supervise(ctx, a.once)
}
