package stage_test

import (
	"os"
	"testing"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/stage"
	"github.com/postrider/postrider/relay/app"
)

var directories = []string{"1-minimal", "2-reliable", "3-throughput"}

// TestStages holds what each stage is about; that it runs is held where everything runs.
func TestStages(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"database.url": "postgres://app@localhost/shop", "kafka.bootstrap.servers": "localhost:9092"}
	// None claims row by row: a payment would overtake its order when a relay crashes.
	claims := map[int]string{1: "single", 2: "single", 3: "lanes"}
	for number, claim := range claims {
		_, err := stage.Relay(number, settings, nil)
		require.NoError(t, err)
		var cfg struct {
			Relay struct {
				Claim, Delivery, Source string
				Retry                   map[string]any
			}
			Retention struct{ Mode string }
		}
		text, err := os.ReadFile(directories[number-1] + "/relay.yaml")
		require.NoError(t, err)
		require.NoError(t, yaml.Unmarshal(text, &cfg))
		require.Equal(t, claim, cfg.Relay.Claim)
		require.Equal(t, number == 3, cfg.Relay.Delivery == "exactly-once")
		require.Equal(t, number == 3, cfg.Retention.Mode == "partition")
		require.Equal(t, number == 3, cfg.Relay.Source == "tail")
		require.Equal(t, number > 1, cfg.Relay.Retry["dead_letter_topic"] != nil)
		c, err := stage.Read(number)
		require.NoError(t, err)
		require.Equal(t, number > 1, c.OnFailure == "park")
		require.Equal(t, number == 3, c.Batch > 1)
	}
	c, err := stage.Read(2)
	require.NoError(t, err)
	require.Equal(t, stage.Consumers{Batch: 1, Concurrency: 4, Attempts: 3, RetryTopics: []time.Duration{5 * time.Second, time.Minute}, OnFailure: "park"}, c)

	_, err = stage.Read(0)
	require.ErrorContains(t, err, "unknown stage 0; use 1 to 3")
	_, err = stage.Relay(1, map[string]string{"relay.btach": "1"}, nil)
	require.ErrorContains(t, err, "relay.batch")
}

// TestStages_FilesForPostrider holds that the files are what `postrider run -c` takes, without anything over them but
// where the servers are.
func TestStages_FilesForPostrider(t *testing.T) {
	t.Parallel()
	for _, name := range directories {
		file := name + "/relay.yaml"
		require.FileExists(t, file)
		_, err := app.Embed(app.EmbedOptions{File: file, Settings: map[string]string{
			"database.url": "postgres://app@localhost/shop", "kafka.bootstrap.servers": "localhost:9092",
		}})
		require.NoError(t, err)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(text), "# Stage ", "each says what it adds")
	}
}
