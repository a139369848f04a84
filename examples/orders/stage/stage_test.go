package stage_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/examples/orders/stage"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
)

// TestStages holds what each stage is about; that it runs is held where everything runs.
func TestStages(t *testing.T) {
	t.Parallel()
	settings := map[string]string{"database.url": "postgres://app@localhost/shop", "kafka.bootstrap.servers": "localhost:9092"}
	// None claims row by row: a payment would overtake its order when a relay crashes.
	claims := map[int]relay.ClaimMode{1: relay.ClaimSingle, 2: relay.ClaimSingle, 3: relay.ClaimLanes}
	for number, claim := range claims {
		cfg, err := stage.Relay(number, settings)
		require.NoError(t, err)
		require.Equal(t, claim, cfg.Relay.Claim)
		require.Equal(t, number == 3, cfg.Relay.Delivery == config.ExactlyOnce)
		require.Equal(t, number == 3, cfg.Retention.Mode == "partition")
		require.Equal(t, number == 3, cfg.Relay.Source == config.SourceTail)
		require.Equal(t, number > 1, cfg.Relay.Retry.DeadLetterTopic != "")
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
	_, err = stage.Relay(1, map[string]string{"relay.btach": "1"})
	require.ErrorContains(t, err, "relay.batch")
}

// TestStages_FilesForPostrider holds that the files are what `postrider run -c` takes, without anything over them but
// where the servers are.
func TestStages_FilesForPostrider(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"1-minimal", "2-reliable", "3-throughput"} {
		file := name + "/relay.yaml"
		require.FileExists(t, file)
		_, err := config.Load(config.Options{File: file, Flags: []config.Flag{
			{Name: "--database-url", Key: "database.url", Value: "postgres://app@localhost/shop"},
			{Name: "--bootstrap-servers", Key: "kafka.bootstrap.servers", Value: "localhost:9092"},
		}, Require: []string{"database.url", "kafka.bootstrap.servers"}})
		require.NoError(t, err)
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		require.Contains(t, string(text), "# Stage ", "each says what it adds")
	}
}
