package format_test

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/record"
)

func TestCatalogWithFieldRules(t *testing.T) {
	t.Parallel()
	const keyFile = "../../../payload/protect/testdata/keys.json"
	dir, otherKeyFile := t.TempDir(), filepath.Join(t.TempDir(), "keys.json")
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Order.json"), []byte(`{"required":["priv"],"additionalProperties":false,
		"properties":{"id":{},"phone":{"type":"string"},"priv":{"additionalProperties":false,"items":{"additionalProperties":false}}}}`), 0o600))
	keyset, err := os.ReadFile(keyFile)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(otherKeyFile, regexp.MustCompile(`Id":\s*\d+`).ReplaceAll(keyset, []byte(`Id":7`)), 0o600))
	keys, err := protect.ParseEncryptionKeys(keyset)
	require.NoError(t, err)
	encrypted := func(path, payload string) string {
		writer, err := protect.New(protect.Options{EncryptionKeys: keys, Rules: []protect.Rule{{EventType: "*", Encrypt: []string{path}}}})
		require.NoError(t, err)
		out, err := writer.Apply("e1", "Order", []byte(payload))
		require.NoError(t, err)
		return string(out)
	}
	drop := []protect.Rule{{EventType: "Order", Drop: []string{"priv"}}}
	keep := []protect.Rule{{EventType: "*", Keep: []string{"id"}}}
	phone := encrypted("phone", `{"phone":"SECRET","priv":{}}`)

	for name, tc := range map[string]struct {
		rules                            []protect.Rule
		keyFile, payload, value, failure string
	}{
		"validation comes first": {rules: drop, payload: `{"id":1,"priv":{}}`, value: `{"id":1}`},
		"byte order mark":        {rules: drop, payload: "\ufeff" + `{"id":1,"priv":{}}`, value: "\ufeff" + `{"id":1}`},
		"dropped name":           {rules: drop, payload: `{"priv":{"SECRET":1}}`, failure: "$.priv.* fails"},
		"name in an array":       {rules: drop, payload: `{"priv":[{"SECRET":1}]}`, failure: "$.priv[0].* fails"},
		"duplicate name":         {rules: drop, payload: `{"priv":{"SECRET":1,"SECRET":2}}`, failure: `rule "payload"`},
		"name outside keep":      {rules: keep, payload: `{"priv":{},"SECRET":1}`, failure: "$.* fails"},
		"unprotected name":       {rules: drop, payload: `{"priv":{},"coupon":1}`, failure: "$.coupon fails"},
		"encrypted name":         {keyFile: keyFile, payload: encrypted("priv", `{"priv":{"SECRET":1}}`), failure: "$.priv.* fails"},
		"current key":            {keyFile: keyFile, payload: phone, value: phone},
		"no key file":            {payload: phone, failure: "protect.encryption_key_file is not set"},
		"outdated key file":      {keyFile: otherKeyFile, payload: phone, failure: "is missing or disabled"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := config.Default()
			cfg.Catalog.Dir, cfg.Protect.Rules, cfg.Protect.EncryptionKeyFile = dir, tc.rules, tc.keyFile
			enc, err := format.Load(&cfg)
			require.NoError(t, err)
			rec, failure := enc.Encode(&event.Event{ID: "e1", Type: "Order", Payload: []byte(tc.payload)}, record.Destination{Topic: "orders"})
			require.Equal(t, tc.value, string(rec.Value), failure)
			if tc.failure != "" {
				require.Equal(t, "PAYLOAD_INVALID", failure.Code)
				require.Contains(t, failure.Text, tc.failure)
				require.NotContains(t, failure.Text, "SECRET")
			}
		})
	}
}
