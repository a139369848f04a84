// Package devlink lets postrider dev reach into the public packages config and app, without adding to their API. Each of them
// sets its variable here when it is initialized.
package devlink

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Marker begins the configuration file that dev writes. It is stored, so it must not change.
const Marker = "# Written by postrider dev."

// RecordSettings takes config.Options, and returns as YAML those settings of the file and the flags that shape the records, and the
// flags' log settings. It also returns the names of the other keys, which it does not check.
var RecordSettings func(options any, databaseURL string) (yaml string, ignored []string, err error)

// Run is app.Run with an observer. It takes app.Options for a single outbox.
var Run func(ctx context.Context, options any, o Observer) error

// Observer is what dev adds to a relay.
type Observer struct {
	// SignIn receives a token that signs in to the console by a link.
	SignIn func(token string)
	// Supervise replaces the loop that restarts a failed engine. The console keeps running between the calls of engine.
	Supervise func(ctx context.Context, engine func(context.Context) error) error
	// Admit is called each time that the relay has opened the table, before it reads any event.
	Admit func(context.Context, event.Store) error
	// Events hears what becomes of each event.
	Events interface {
		Sent(e *event.Event, r event.Receipt, commitToAck, sendToAck time.Duration)
		Failed(*event.Event, *event.Failure, event.State)
	}
	// Lanes hears how many lanes the relay has.
	Lanes func(owned int)
	// Standby is called if the relay waits for another to release the table.
	Standby func()
}
