package advice

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var storedErrors = map[string][]string{
	"[permanent] X: big (raise it; or retry)":            {"[permanent] X: big", "raise it", "or retry"},
	"[permanent] X: big (2 MB) now (raise it (a bit))":   {"[permanent] X: big (2 MB) now", "raise it (a bit)"},
	"[permanent] X: big (raise it; or re":                {"[permanent] X: big", "raise it", "or re"},
	"[permanent] X: big (raise it) (was scheduled)":      {"[permanent] X: big (was scheduled)", "raise it"},
	"discarded: old (ann); [permanent] X: big (retry)":   {"discarded: old (ann); [permanent] X: big", "retry"},
	"[permanent] X: big (2 MB) now":                      {"[permanent] X: big (2 MB) now"},
	"TimeoutException of another publisher (after 30 s)": {"TimeoutException of another publisher (after 30 s)"},
}

func TestSplitStored_TakesOnlyARelaysRemedies(t *testing.T) {
	t.Parallel()
	for stored, want := range storedErrors {
		cause, remedies := SplitStored(stored)
		require.Equal(t, want, append([]string{cause}, remedies...))
	}
}

func FuzzSplitStoredDropsOnlyTheParentheses(f *testing.F) {
	for stored := range storedErrors {
		f.Add(stored)
	}
	f.Fuzz(func(t *testing.T, stored string) {
		cause, remedies := SplitStored(stored)
		require.InDelta(t, len(stored), len(cause+strings.Join(remedies, "; ")), float64(len(" ()")))
	})
}
