package format_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/record"
)

func TestFieldsEncryptedForAnotherIDAreNotPublished(t *testing.T) {
	t.Parallel()
	const keyFile = "../../../payload/protect/testdata/keys.json"
	keys, err := protect.LoadEncryptionKeys(keyFile)
	require.NoError(t, err)
	encrypt := []protect.Rule{{EventType: "*", Encrypt: []string{"phone"}}}
	writer, err := protect.New(protect.Options{EncryptionKeys: keys, Rules: encrypt})
	require.NoError(t, err)
	encryptedFor := func(id string) string {
		out, err := writer.Apply(id, "Order", []byte(`{"phone":"555"}`))
		require.NoError(t, err)
		return string(out)
	}
	for name, c := range map[string]struct {
		prefix, keyFile, payload string
		rules                    []protect.Rule
		dead                     bool
	}{
		"prefix":                    {prefix: "eu-", keyFile: keyFile, payload: encryptedFor("e1"), dead: true},
		"prefix and no keys":        {prefix: "eu-", payload: encryptedFor("e1"), dead: true},
		"prefix and a second layer": {prefix: "eu-", keyFile: keyFile, payload: encryptedFor("e1"), rules: encrypt, dead: true},
		"another id column":         {keyFile: keyFile, payload: encryptedFor("42"), dead: true},
		"same id":                   {keyFile: keyFile, payload: encryptedFor("e1")},
		"no keys":                   {payload: encryptedFor("e1")},
		"writer knows the prefix":   {prefix: "eu-", keyFile: keyFile, payload: encryptedFor("eu-e1")},
		"field is dropped":          {prefix: "eu-", payload: encryptedFor("e1"), rules: []protect.Rule{{EventType: "*", Drop: []string{"phone"}}}},
		"user input is encrypted":   {prefix: "eu-", keyFile: keyFile, payload: encryptedFor("42"), rules: encrypt},
		"no ciphertext":             {prefix: "eu-", payload: `{"$encrypted":"no"}`},
	} {
		cfg := config.Default()
		cfg.Outbox.EventIDPrefix, cfg.Protect = c.prefix, config.Protect{EncryptionKeyFile: c.keyFile, Rules: c.rules}
		e, err := format.Load(&cfg)
		require.NoError(t, err)
		_, failure := e.Encode(&event.Event{ID: c.prefix + "e1", Type: "Order", Payload: []byte(c.payload)}, record.Destination{})
		if assert.Equal(t, c.dead, failure != nil, name) && c.dead {
			assert.Equal(t, "PAYLOAD_NOT_DECRYPTABLE", failure.Code, name)
		}
	}
}
