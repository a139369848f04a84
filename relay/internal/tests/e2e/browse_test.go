package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

// requireBrowsing checks that pages of any size add up to List in reverse. newest is the condition for the last row.
func (r *rig) requireBrowsing(newest string) {
	t, ctx := r.t, r.t.Context()
	store, _ := r.adminStore()
	all := r.listRows(store, event.Filter{})
	r.reject(store, event.StateDead, all[1], all[4])
	r.reject(store, event.StateFailed, all[3])
	filters := []event.Filter{{}, {Key: "k1"}, {Type: "absent"}, {Period: event.Period{Since: duration.Bound{Age: time.Hour}}}, {EventIDs: []string{all[0].ID, all[5].ID}},
		{Key: "k0", States: []event.State{event.StateDead, event.StateFailed}}, {States: []event.State{event.StateNew, event.StateDead}}}
	if store.KeepsDiscarded() { // it has a last_error column
		filters = append(filters, event.Filter{Error: "rejected"})
	}
	for _, state := range ops.FilterStates {
		filters = append(filters, event.Filter{States: []event.State{state}})
	}
	for _, f := range filters {
		var want []string
		for _, row := range slices.Backward(r.listRows(store, f)) {
			want = append(want, row.ID)
		}
		for limit, scan := range map[int]int{1: 100, 2: 3} {
			var got []string
			f.Limit = limit
			for cursor := new(""); cursor != nil; {
				page, err := ops.BrowseEvents(ctx, store, f, *cursor, scan)
				require.NoError(t, err, "%+v", f)
				require.LessOrEqual(t, page.Scanned, scan)
				require.LessOrEqual(t, len(page.Events), limit)
				for _, e := range page.Events {
					got = append(got, e.EventID)
				}
				cursor = page.NextCursor
			}
			require.Equal(t, want, got, "%+v", f)
		}
	}

	page, err := ops.BrowseEvents(ctx, store, event.Filter{Limit: 1, States: []event.State{event.StateFailed}}, "", 1)
	require.NoError(t, err)
	require.Len(t, page.Events, 1, "failed events are found without scanning newer rows")

	page, err = ops.BrowseEvents(ctx, store, event.Filter{Limit: 1}, "", 100)
	require.NoError(t, err)
	r.exec("DELETE FROM " + r.table + " WHERE " + newest)
	page, err = ops.BrowseEvents(ctx, store, event.Filter{Limit: 1}, *page.NextCursor, 100)
	require.NoError(t, err)
	require.Equal(t, all[len(all)-2].ID, page.Events[0].EventID)

	for _, id := range []string{all[len(all)-1].ID, "\xff", "a\x00b", "😀"} {
		row, err := ops.FindEvent(ctx, store, id)
		require.NoError(t, err, "%q", id)
		require.Nil(t, row)
	}
}

func TestBrowseOwnTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite, onPostgres}, func(_ *testing.T, r *rig) {
		r.ownTable()
		r.insert(11, 2)
		r.exec("UPDATE outbox_events SET status = 'SENT' WHERE event_id = 'e1'")
		r.requireBrowsing("event_id = 'e11'")
	})
}

func TestBrowseArticleTable(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres, onMySQL}, func(_ *testing.T, r *rig) {
		r.articleTable()
		r.insert(11, 2)
		r.requireBrowsing("event_id = 'e11'")
	})
}

func TestBrowseMappedTable(t *testing.T) {
	eachAdminLayout(t, []string{onSQLite}, func(_ *testing.T, r *rig, l adminLayout) {
		r.fillBox(8)
		r.exec("UPDATE box SET " + l.markSent + " WHERE n = 1")
		r.exec("UPDATE box SET app = 'theirs' WHERE n = 3")
		r.requireBrowsing("n = 8")
	})
}
