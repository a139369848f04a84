package ops

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSuggestedCommandsSelectTheOutboxOnlyWhereNeeded(t *testing.T) {
	require.Equal(t, "run postrider --outbox a events retry, or postrider --outbox a events discard",
		SelectOutbox("a", "run postrider events retry, or postrider events discard"))
	require.Equal(t, "postrider events list", SelectOutbox("", "postrider events list"))
	for _, unchanged := range []string{"postrider run", "postrider: events e1", "postrider trace ID --all-outboxes", "postrider prune --outbox b"} {
		require.Equal(t, unchanged, SelectOutbox("a", unchanged))
	}
}
