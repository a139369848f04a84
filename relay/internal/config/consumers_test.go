package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func loadConsumers(variable string) (*config.Loaded, error) {
	return config.Load(config.Options{Hostname: "relay-1", Environ: []string{"POSTRIDER_DATABASE_URL=sqlite:unused", "POSTRIDER_CONSUMERS" + variable}})
}

func TestConsumerGroupsAreReadAsPeopleTypeThem(t *testing.T) {
	for _, variable := range []string{"_GROUPS=points,stock.v2", "_GROUPS= points, stock.v2,", `_GROUPS=[points, "stock.v2"]`} {
		loaded, err := loadConsumers(variable)
		require.NoError(t, err)
		require.Equal(t, []string{"points", "stock.v2"}, loaded.Consumers.Groups, variable)
	}
}

func TestUnusableConsumerSettingsAreRejected(t *testing.T) {
	for variable, want := range map[string]string{
		"_GROUPS=shop-*": "exact name", `_GROUPS=[""]`: "not a group name", "_MAX_DELAY=0s": "out of range",
		"_GROUPS=" + strings.Repeat("g,", 201): "at most 200", "_GROUPS=" + strings.Repeat("g", 256): "255 bytes",
	} {
		_, err := loadConsumers(variable)
		require.ErrorContains(t, err, want, variable)
	}
}

func TestOtherVariablesAboutConsumersStayIgnored(t *testing.T) {
	for _, variable := range []string{"_IMAGE=shop", "_GROUP=points", "_REPORTS_TOPICS=orders"} {
		loaded, err := loadConsumers(variable)
		require.NoError(t, err, variable)
		require.Empty(t, loaded.Consumers.Groups)
	}
}
