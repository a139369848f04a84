package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestSource_RefusesConflictingSettings(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"relay: {source: cdc}":                                     "use poll or tail",
		"relay: {after_send: leave}":                               "requires relay.source: tail",
		"relay: {source: tail, snapshot: never}":                   "applies only to after_send: leave",
		"relay: {source: tail, after_send: leave, snapshot: true}": "use initial or never",
		"relay: {source: tail}\ndatabase: {url: 'sqlite:a.db'}":    "SQLite has no change log",
	} {
		_, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(yaml)})
		require.ErrorContains(t, err, want, yaml)
	}
}
