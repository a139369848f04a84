package lanes

import (
	"context"
	"sync"
	"time"
)

// Tenure is one unbroken ownership of a lane. The log reader runs in that of the first lane.
type Tenure struct {
	ownership *Ownership
	lane      int32
	ledger    *ledger // A lane that is lost and regained has another.
}

// AwaitTenure waits until this relay owns a lane. It calls standby whenever the group has settled with another owner.
func (o *Ownership) AwaitTenure(ctx context.Context, lane int32, standby func()) (*Tenure, error) {
	for ctx.Err() == nil {
		current, changed := o.ownedLedger(lane)
		if current != nil {
			return &Tenure{o, lane, current}, nil
		}
		if o.Settled() && !o.Owns(lane) {
			standby()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil, ctx.Err()
}

func (o *Ownership) ownedLedger(number int32) (current *ledger, changed <-chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if l := o.lane(number); l.phase == owned {
		current = l.ledger
	}
	return current, o.changed
}

// Ended reports whether the lane has been given up since, even if it has come back.
func (t *Tenure) Ended() bool {
	current, _ := t.ownership.ownedLedger(t.lane)
	return current != t.ledger
}

// Run calls f with a context that ends with the tenure.
func (t *Tenure) Run(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			current, changed := t.ownership.ownedLedger(t.lane)
			if current != t.ledger {
				return
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	})
	return f(ctx)
}

// Skip lets the lane's offset pass a record that lists no rows, so that a takeover need not read every checkpoint.
func (t *Tenure) Skip(offset int64) {
	t.ownership.mu.Lock()
	defer t.ownership.mu.Unlock()
	t.ledger.next, t.ledger.writtenAt = max(t.ledger.next, offset+1), time.Now()
}
