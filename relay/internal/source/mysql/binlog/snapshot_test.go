package binlog

import (
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

func TestSnapshot_and_log_together_hold_each_row_once(t *testing.T) {
	onBoth(t, func(r *rig) {
		l := r.open()
		var written atomic.Int64
		var stop atomic.Bool
		var writers errgroup.Group
		for range 3 {
			s := r.session()
			writers.Go(func() (err error) {
				for err == nil && !stop.Load() {
					_, err = s.db.ExecContext(r.ctx, add(strconv.FormatInt(written.Add(1), 10)))
				}
				return err
			})
		}
		events, p := r.snapshot(l)
		stop.Store(true)
		require.NoError(r, writers.Wait())
		for _, c := range r.read(l, p).Changes {
			events = append(events, c.Event)
		}
		seen := map[string]bool{}
		for _, e := range events {
			require.False(r, seen[e.ID], "%s came twice", e.ID)
			seen[e.ID] = true
		}
		require.EqualValues(r, written.Load(), len(seen))
	})
}

func TestSnapshot_orders_by_time_and_omits_sent_and_discarded_rows(t *testing.T) {
	onBoth(t, func(r *rig) {
		r.exec("ALTER TABLE outbox ADD status VARCHAR(9), ADD last_error TEXT, ADD created_at DATETIME")
		l, p := r.start()
		r.exec(`INSERT INTO outbox (id, status, last_error, created_at, payload) VALUES ('z', 'NEW', NULL, 20200101, JSON_ARRAY(REPEAT('x', 2000000))),
('y', 'SENT', NULL, 20200102, '1'), ('x', 'FAILED', 'e', 20200103, '1'), ('w', 'DEAD', '` + sqlstore.DiscardedPrefix + `e', 20200104, '1'),
('v', 'DEAD', NULL, 20200105, '1'), ('u', 'ODD', NULL, 20200106, '1')`)
		events, _ := r.snapshot(l)
		sameEvents(r, events, r.expect(l, p, "z x v u").Changes)
		for i, e := range events {
			require.Equal(r, []event.State{event.StateNew, event.StateFailed, event.StateDead, event.StateUnknown}[i], e.State)
		}
	})
}
