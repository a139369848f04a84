package postgres

import (
	"sync"

	"github.com/postrider/postrider/relay/internal/event"
)

// unsure are the rows of a Settle that failed: it may have been written nevertheless.
type unsure struct {
	mu   sync.Mutex
	rows map[event.RowID]struct{}
}

func (u *unsure) add(outs []event.Outcome) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.rows == nil {
		u.rows = map[event.RowID]struct{}{}
	}
	for i := range outs {
		u.rows[outs[i].Row] = struct{}{}
	}
}

func (u *unsure) remove(outs []event.Outcome) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.rows) == 0 {
		return
	}
	for i := range outs {
		delete(u.rows, outs[i].Row)
	}
}

// keep forgets rows that the relay does not have in flight any more: it will not write them again.
func (u *unsure) keep(busy []event.RowID) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.rows) == 0 {
		return
	}
	was := u.rows
	u.rows = map[event.RowID]struct{}{}
	for _, row := range busy {
		if _, there := was[row]; there {
			u.rows[row] = struct{}{}
		}
	}
}

func (u *unsure) any() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.rows) > 0
}

// among lists the outcomes that an earlier Settle may have written.
func (u *unsure) among(outs []event.Outcome) (again []event.Outcome) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for i := range outs {
		if _, ok := u.rows[outs[i].Row]; ok {
			again = append(again, outs[i])
		}
	}
	return again
}
