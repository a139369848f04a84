package run

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/share"
)

func TestOnlyAnUnsetExactlyOnceBatchGrows(t *testing.T) {
	for variable, want := range map[string]int{
		"LOG_LEVEL=info": 12_000, "KAFKA_MAX_REQUEST_SIZE=1048576": 12_000,
		"RELAY_BATCH=3000": 3000, "RELAY_BATCH=500": 500, "RELAY_DELIVERY=at-least-once": 3000, "RELAY_CLAIM=single": 3000, "KAFKA_MAX_REQUEST_SIZE=32768": 3000,
	} {
		loaded, err := config.Load(config.Options{Hostname: "relay-1",
			Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=unused:9092", "POSTRIDER_" + variable}})
		require.NoError(t, err)
		o := Options{Config: &loaded.Config}
		require.Equal(t, want, newApp(o, nil, nil).backlogBatch(), variable)
		require.Equal(t, loaded.Relay.Batch, newApp(o, nil, &share.Set{}).backlogBatch(), "in a list")
	}
}
