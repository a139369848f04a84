package redirect

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzWith(f *testing.F) {
	for _, seed := range []string{"", "too large", "discarded: test", "discarded: redirected to topic a: test"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, lastError string) {
		noted := With(lastError, "big")
		require.Equal(t, "big", Topic(noted))
		require.True(t, strings.HasPrefix(noted, discarded) || !strings.HasPrefix(lastError, discarded))
		require.Empty(t, Topic("invalid topic: "+noted))
	})
}
