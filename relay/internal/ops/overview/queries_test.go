package overview

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops"
)

func TestRelaysWithOneNameAndHostAreCountedSeparately(t *testing.T) {
	t.Parallel()
	lane := func(run string) (l ops.Lane) { l.Relay, l.Host, l.Run = "web", "10.0.0.1", run; return l }
	got := groupByOwner([]ops.Lane{lane("a"), lane("b"), {}, lane("a")})
	require.Equal(t, 2, got.RelayCount)
	require.Equal(t, []int{3, 2, 1}, []int{got.Owned, got.Relays[0].Lanes, got.Relays[1].Lanes})
}
