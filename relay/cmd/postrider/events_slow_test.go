package main

import (
	"context"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

func TestSlowFilterNamesItsIndex(t *testing.T) {
	t.Parallel()
	url := "sqlite:" + filepath.Join(t.TempDir(), "shop.db")
	code, _, errOut := postrider(t, "schema", "apply", "--database-url", url)
	require.Equal(t, exitDone, code, errOut)
	c := &cli{config: configFlags{databaseURL: url}}
	err := c.lookStore(t.Context(), func(_ *store.Target, store store.Outbox) error {
		return slowFilter(t.Context(), context.DeadlineExceeded, store, event.Filter{Type: "OrderCreated"})
	})
	require.Regexp(t, `(?s)query timed out.*CREATE INDEX .*event_type`, err.Error())
}
