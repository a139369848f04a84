package mysql

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// EXPLAIN lists every partition for a join, whose pruning happens row by row, so this test counts handler reads.
func TestPartitions_ReadsAndMarksSkipClosedPartitions(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		const closed, pending = 7, 500
		f := (&tables{t: t, flavour: v, kind: kinds(v)[0]}).make(t)
		f.db.SetMaxOpenConns(1)
		alter := func(format string, args ...any) {
			_, err := f.db.ExecContext(t.Context(), "ALTER TABLE outbox_events "+fmt.Sprintf(format, args...))
			require.NoError(t, err)
		}
		alter("DROP KEY outbox_events_event_id_key PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (100000000000))")
		for n := 1; n <= closed; n++ {
			f.fill(t, 1000, event.StateSent, "")
			alter("ADD PARTITION (PARTITION p%d VALUES LESS THAN (%d00000000000))", n, n+1)
			alter("AUTO_INCREMENT = %d00000000001", n)
		}
		f.fill(t, pending, event.StateNew, "")
		s := f.probe
		s.db.SetMaxOpenConns(1)
		fetch(t, s, event.Fetch{Limit: 1}) // so that the scan knows the size of events

		var outs []event.Outcome
		read := work(t, s, func() {
			for _, e := range fetch(t, s, event.Fetch{Limit: 1000, MaxBytes: 8 << 20}) {
				outs = append(outs, outcome(e, event.StateSent))
			}
		})
		require.Len(t, outs, pending)
		require.Less(t, read.reads, closed*pending)
		require.Less(t, work(t, s, func() { settle(t, s, outs...) }).reads, closed*pending)
	})
}
