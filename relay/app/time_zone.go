package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

const zoneCheckInterval = 5 * time.Second

// watchTimeZone warns once if the table's times seem to be in another zone. It keeps checking, because
// the first rows may arrive after the start.
func (a *app) watchTimeZone(ctx context.Context, checker store.Queue) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		interval := zoneCheckInterval
		if share.From(ctx) != nil {
			interval = time.Minute
		}
		for previous := ""; ctx.Err() == nil; sleep(ctx, interval) {
			warning, marker, err := checker.CheckTimeZone(ctx, previous)
			if err != nil { // the poller reports database errors
				a.log.Debug("time zone check failed", "error", err)
			} else if warning != "" {
				a.log.Warn("outbox table warning", "warning", warning)
				return
			}
			previous = marker
		}
	})
}
