package stall

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// watchFor is how long a command looks for progress, besides the poll interval.
const watchFor = 3 * time.Second

// Observed is what a command knows of the relays.
type Observed struct {
	Relays  []condition.Status // as in /api/v1/status
	NoRelay bool               // no lane has an owner
}

// Check is Detector for a command, which has no history. It takes a relay's word if there is one. Otherwise work counts
// as stalled if it is older than limit, or of unknown age, and does not move while Check watches.
func Check(ctx context.Context, cfg *config.Config, outbox store.Outbox, limit time.Duration, o Observed) (stall string, err error) {
	var cause string
	if o.NoRelay {
		cause = "no relay is running; start one with: postrider run"
	}
	for _, r := range o.Relays {
		if r.Stalled != "" {
			return r.Stalled, nil
		}
		cause = cmp.Or(causeOf(r), cause)
	}
	if len(o.Relays) == 0 {
		cause = cmp.Or(cause, "see the relays' logs, because http.listen has no status for this outbox; "+
			"Kafka may be unavailable, a relay stopped or frozen, or its connection to the database silent")
	}
	suspects, err := outbox.Work(ctx)
	suspects = slices.DeleteFunc(suspects, func(w store.Work) bool { return w.Age > 0 && w.Age <= limit })
	for until := time.Now().Add(watchFor + min(cfg.Relay.PollInterval, 10*time.Second)); len(suspects) > 0 && !o.NoRelay && time.Now().Before(until); {
		if !task.Sleep(ctx, watchFor/6) {
			return "", ctx.Err()
		}
		var work []store.Work
		work, err = outbox.Work(ctx)
		suspects = slices.DeleteFunc(suspects, func(w store.Work) bool {
			return !slices.ContainsFunc(work, func(now store.Work) bool { return now.What == w.What })
		})
	}
	if len(suspects) == 0 {
		return "", err
	}
	return describe(suspects[0], "", cause), nil
}
