package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestCloudEventsSettingsThatWouldFailEveryEvent(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"envelope: json":                                   "record.envelope: cannot be combined",
		"source: order service":                            "record.source: is not a URI reference",
		"content_type: a b":                                "record.content_type: is not a media type",
		"headers: {add: [{name: ce_id, value: a}]}":        "is set by the relay",
		"headers: {add: [{name: ce_tenant_id, value: a}]}": "only letters and digits",
	} {
		_, problems := load(t, "record: {profile: cloudevents-binary, "+setting+"}", config.Options{})
		require.Contains(t, problems, want)
	}
}
