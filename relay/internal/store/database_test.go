package store

import (
	"context"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// The bubble fails the test if the pool's goroutine is left behind.
func TestOpenDatabase_ClosesThePoolOfAFailedOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := OpenDatabase(ctx, "sqlite:"+filepath.Join(t.TempDir(), "shop.db"), true)
		require.ErrorIs(t, err, context.Canceled)
	})
}
