package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// TestBefore: keys that wait are no part of where reading begins.
func TestBefore(t *testing.T) {
	t.Parallel()
	lane := func(low string) (l Lane) { l.Low = low; return l }
	require.Equal(t, event.RowID("6"), before([]Lane{lane("12"), lane("7,a1,b2")}))
	require.Empty(t, before([]Lane{lane("12"), lane("")}), "nobody knows")
}
