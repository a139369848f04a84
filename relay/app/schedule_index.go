package app

import (
	"context"

	"github.com/postrider/postrider/relay/internal/store"
)

// manyScheduled is how many scheduled events may delay the others noticeably.
const manyScheduled = 10_000

// adviseScheduleIndex warns once if many scheduled events wait in a table that lacks the index for them.
func (a *app) adviseScheduleIndex(ctx context.Context, queue store.Queue) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		if queue.SQL().ScheduleIndex == "" {
			return
		}
		if n, err := queue.Counts(ctx, manyScheduled); err == nil && n.Scheduled.Value >= manyScheduled {
			a.log.Warn("many scheduled events can delay the others", "fix", "if they do, create the index that postrider doctor prints")
		}
	})
}
