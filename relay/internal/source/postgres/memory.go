package postgres

import (
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// memory stands in for the status column of a table that has none: what failed and what is dead is known only
// while the relay runs. Sent rows are deleted, so they need no memory.
type memory struct{ *sqlstore.Retries }

// forget drops the rows above a cursor: their ids are given to other events.
func (m *memory) forget(cursor int64) {
	m.Forget(func(id event.RowID) bool { return pgscan.ParseID(id) > cursor })
}

// apply makes records say what the status column would.
func (m *memory) apply(recs []pgscan.Row, now time.Time) {
	for i := range recs {
		r := &recs[i]
		v, known := m.Get(pgscan.RowID(r.ID))
		switch {
		case !known:
		case v.Dead:
			r.Kind = pgscan.KindOther
		case now.Before(v.Due):
			r.Kind, r.Wait = pgscan.KindScheduled, v.Due.Sub(now)
		default:
			if r.State = v.State(); r.Event != nil { // beyond the limits it came without content
				r.Event.State, r.Event.RetryCount = v.State(), v.Attempts
			}
		}
	}
}
