package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestRetention_RefusesUnsafeSettings(t *testing.T) {
	t.Parallel()
	for yaml, want := range map[string]string{
		"retention: {sent: 7}":         "has no unit",
		"retention: {dead: -1h}":       "retention.dead",
		"retention: {batch: 0}":        "out of range",
		"retention: {mode: archiv}":    "did you mean archive?",
		"retention: {mode: archive}":   "set retention.archive_dir",
		"retention: {archive_dir: /a}": "without archiving",

		"retention: {mode: partition}\ndatabase: {url: 'sqlite:a.db'}":                       "no partitions",
		"retention: {mode: archive, archive_dir: /a, sent: 1d}\nrelay: {after_send: delete}": "before they can be archived",
	} {
		_, problems := load(t, yaml, config.Options{})
		require.Contains(t, problems, want, yaml)
	}
}
