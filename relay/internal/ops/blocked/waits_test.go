package blocked

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func TestASkippedKeyIsListedOnlyForAnEventThatWaitsInItsPlace(t *testing.T) {
	list := func(w waits.Wait) []Key {
		w.Key, w.Kind = "k", "retriable"
		skipped := Key{Key: "k", Topic: "orders", State: Dead, Events: []Event{{ID: "e1", skipped: true}}}
		return WithWaits([]Key{skipped}, []waits.Wait{w}, "")
	}
	require.Empty(t, list(waits.Wait{Topic: "points.retry.1", Origin: "orders", EventID: "e1"}))
	keys := list(waits.Wait{Topic: "orders", EventID: "e2"})
	require.Len(t, keys, 1)
	require.Equal(t, []string{"e2", Waiting}, []string{*keys[0].EventID, keys[0].State})
}
