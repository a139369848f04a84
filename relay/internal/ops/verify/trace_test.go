package verify

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestDefaultTopic_IsRenamedOnlyIfItIsKnown(t *testing.T) {
	cfg := config.Default()
	cfg.Relay.AfterSend, cfg.Record.RenameTopics = "delete", []config.Rename{{Match: "(.*)", To: "eu.${1}"}}
	require.Empty(t, DefaultTopic(&cfg))
	cfg.Topic = "orders"
	require.Equal(t, "eu.orders", DefaultTopic(&cfg))
}
