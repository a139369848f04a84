package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPause(t *testing.T) {
	t.Parallel()
	p := retryDelay{first: 100 * time.Millisecond, longest: time.Second}
	for range 2 {
		for _, most := range []time.Duration{100, 200, 400, 800, 1000, 1000} {
			got := p.next()
			require.LessOrEqual(t, got, most*time.Millisecond)
			require.GreaterOrEqual(t, got, most*time.Millisecond*8/10)
		}
		p.reset()
	}
}
