package postgres

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func TestMappedFetch_FailsOnceIfAnotherServerAnswersWhileRowsAreInFlight(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	var driver *tableDriver
	st, err := table.Open(t.Context(), func(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
		d, err := TableAccess(ctx, o)
		driver, _ = d.(*tableDriver)
		return d, err
	}, s.options(func(o *event.StoreOptions) { o.Table.OrderBy = "id" }))
	require.NoError(t, err)
	t.Cleanup(func() { _ = st.Close() })
	s.write("e1", "e2")

	driver.moves.Observe(1)
	require.NoError(t, driver.CheckMoved(false)) // As if the first row had come from that server.
	f := event.Fetch{Limit: 10, MaxBytes: 1 << 20, Busy: []event.RowID{"1"}}
	_, err = st.Fetch(t.Context(), f)
	require.ErrorIs(t, err, primary.ErrMoved)
	got, err := st.Fetch(t.Context(), f)
	require.NoError(t, err)
	require.Equal(t, []string{"e2"}, names(got.Events))
}
