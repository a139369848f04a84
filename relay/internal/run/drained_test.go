package run_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRun_UntilDrainedReportsWhatRemains(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.kafka("")
	r.write(2)
	_, err := r.db.ExecContext(t.Context(), "UPDATE outbox_events SET status = 'DEAD' WHERE id = 1")
	require.NoError(t, err)
	r.opts.UntilDrained = true
	require.NoError(t, r.run())
	require.Equal(t, "nothing is due, but dead events remain: 1; blocked keys remain: 1", r.lines("postrider stopped")[0]["because"])
}
