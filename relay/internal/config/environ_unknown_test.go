package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestAVariableInAnySectionMustBeASetting(t *testing.T) {
	t.Parallel()
	for name := range strings.FieldsSeq("SCHEMA_REGISTRY SCHEMA_REGISTRY_HOST SCHEMA_REGISTRY_USERNAME SCHEMA_REGISTRY_FILE CATALOG_URL " +
		"ROUTE TOPICS KAFAK_SASL_MECHANISM") {
		_, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + name + "=http://public"}})
		assert.Contains(t, problems, "POSTRIDER_"+name+": ")
	}
	l, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_SCHEMA_REGISTRY={url: 'https://registry'}"}})
	require.Empty(t, problems)
	require.Equal(t, "https://registry", l.SchemaRegistry.URL)
	_, problems = load(t, "", config.Options{Environ: []string{"POSTRIDER_SCHEMA_REGISTRY_USR=relay"}})
	require.Contains(t, problems, "did you mean POSTRIDER_SCHEMA_REGISTRY_USER?")
}

func TestOnlyTheSettingAllowsACascade(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]bool{"OUTBOX_CASCADE=allow": true, "OUTBOX_CASCADE=refuse": false, "ALLOW_CASCADE=outbox": false} {
		l, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + variable}})
		if len(problems) == 0 {
			assert.Equal(t, want, l.Table().AllowCascade, variable)
		} else {
			assert.False(t, want, problems)
		}
	}
}
