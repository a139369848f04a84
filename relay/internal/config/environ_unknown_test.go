package config_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestNewSectionsReserveNoVariables(t *testing.T) {
	t.Parallel()
	for name := range strings.FieldsSeq("SCHEMA SCHEMAS SCHEME SCHEMA_NAME SCHEMA_FILE SCHEMA_REGISTRY SCHEMA_REGISTRY_HOST " +
		"SCHEMA_REGISTRY_USERNAME SCHEMA_REGISTRY_FILE DISCORD_KEY") {
		l, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + name + "=http://public"}})
		if assert.Empty(t, problems) && assert.Len(t, l.Notices, 1) {
			assert.Contains(t, l.Notices[0], "POSTRIDER_"+name+": not a setting, ignored")
		}
	}
	l, problems := load(t, "", config.Options{Environ: []string{
		"POSTRIDER_SCHEMA_REGISTRY={url: 'https://registry'}", "POSTRIDER_SCHEMA_REGISTRY_USR=relay",
	}})
	require.Empty(t, problems)
	require.Equal(t, "https://registry", l.SchemaRegistry.URL)
	require.Contains(t, l.Notices[0], "did you mean POSTRIDER_SCHEMA_REGISTRY_USER?")
}

func TestAllowCascadeVariableCoversOnlyWhatItNames(t *testing.T) {
	t.Parallel()
	for environ, want := range map[string]bool{
		"POSTRIDER_ALLOW_CASCADE=outbox":                                 true,
		"POSTRIDER_ALLOW_CASCADE=inbox,outbox":                           true,
		"POSTRIDER_ALLOW_CASCADE=inbox":                                  false,
		"POSTRIDER_ALLOW_CASCADE=false":                                  false,
		"POSTRIDER_ALLOW_CASCADE=outbox POSTRIDER_OUTBOX_CASCADE=refuse": false,
	} {
		l, problems := load(t, "", config.Options{Environ: strings.Fields(environ)})
		require.Empty(t, problems)
		assert.Equal(t, want, l.Table().AllowCascade, environ)
	}
}
