package protect_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	current "github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/protect"
)

func TestAliases_MixWithThePayloadModule(t *testing.T) {
	t.Parallel()
	const testdata, payload = "../../payload/protect/testdata/", `{"phone":"555-0100"}`
	keys, err := protect.LoadEncryptionKeys(testdata + "keys.json")
	require.NoError(t, err)
	hashKey, err := protect.LoadHashKey(testdata + "hash.json")
	require.NoError(t, err)
	settings := config.Protect{Rules: []protect.Rule{{EventType: "*", Encrypt: []string{"phone"}, Hash: []string{"email"}}}}
	rules, err := protect.New(current.Options{Rules: settings.Rules, EncryptionKeys: keys, HashKey: hashKey})
	require.NoError(t, err)
	encrypted, err := rules.Apply("e-1", "Order", []byte(payload))
	require.NoError(t, err)

	data, err := os.ReadFile(testdata + "keys.json")
	require.NoError(t, err)
	keys, err = protect.ParseEncryptionKeys(data)
	require.NoError(t, err)
	plain, err := keys.Decrypt("e-1", encrypted)
	require.NoError(t, err)
	require.Equal(t, payload, string(plain))
	_, err = keys.Decrypt("e-2", encrypted)
	require.ErrorIs(t, err, current.ErrOtherEvent)
	_, err = protect.ParseHashKey(data)
	require.ErrorContains(t, err, "separate files")
}
