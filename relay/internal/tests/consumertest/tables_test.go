package consumertest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// TestConsumer_MissingTable: what is missing in the database ends Run with the next step.
func TestConsumer_MissingTable(t *testing.T) {
	t.Parallel()
	for _, table := range []string{"inbox_events", "inbox_horizon", "inbox_parked"} {
		w := small(t, 1)
		_, err := w.db.Exec("DROP TABLE " + table)
		require.NoError(t, err)
		err = consumer.New(w.options(nil)).Run(t.Context())
		require.ErrorContains(t, err, table)
		require.ErrorContains(t, err, "postrider schema apply --only inbox")
		require.NotContains(t, w.log.String(), "database unavailable")
	}
	w := small(t, 1)
	err := consumer.New(w.options(func(o *consumer.Options) { o.Dialect = outbox.MySQL })).Run(t.Context())
	require.ErrorContains(t, err, "check that the dialect matches the database")
}
