package protect_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
)

func decrypt(t testing.TB, keys *protect.EncryptionKeys, payload string) string {
	t.Helper()
	out, err := keys.Decrypt("e-1", []byte(payload))
	require.NoError(t, err)
	return string(out)
}

// rotate returns a key file and its keys after each step of a rotation.
func rotate(t *testing.T) (file string, created, added, promoted *protect.EncryptionKeys) {
	t.Helper()
	file = filepath.Join(t.TempDir(), "keys.json")
	require.NoError(t, protect.CreateEncryptionKeys(file))
	created = loadKeys(t, file)
	id, err := protect.AddEncryptionKey(file)
	require.NoError(t, err)
	added = loadKeys(t, file)
	require.NoError(t, protect.PromoteEncryptionKey(file, id))
	return file, created, added, loadKeys(t, file)
}

func TestRotation_AdjacentStepsReadEachOther(t *testing.T) {
	t.Parallel()
	_, created, added, promoted := rotate(t)
	before := apply(t, protector(t, added, "encrypt $"), "1")
	after := apply(t, protector(t, promoted, "encrypt $"), "1")
	require.Equal(t, "1", decrypt(t, created, before))
	require.Equal(t, "1", decrypt(t, promoted, before))
	require.Equal(t, "1", decrypt(t, added, after))
	_, err := created.Decrypt("e-1", []byte(after))
	require.ErrorContains(t, err, "is missing or disabled")
}

func TestEncrypt_OverlappingRulesGiveOneLayer(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	p := protector(t, keys, "encrypt card encrypt card.number drop card.cvv")
	const payload = `{"card":{"number":"4111","cvv":1}}`
	once := apply(t, p, payload)
	require.Equal(t, `{"card":{"number":"4111"}}`, decrypt(t, keys, once))
	require.Equal(t, once, apply(t, p, once))
	require.Equal(t, once, apply(t, p, apply(t, protector(t, keys, "encrypt card.number"), payload)))
}

func TestEncrypt_DoesNotTrustLookalikes(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	payload := fmt.Sprintf(`{"a":{"$encrypted":"secret"},"note":%q}`, "see "+encryptedPhone)
	out := apply(t, protector(t, keys, "encrypt a"), payload)
	require.NotContains(t, out, "secret")
	require.Equal(t, payload, decrypt(t, keys, out))
}

func TestDecrypt_AcceptsReformattingButNotTampering(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	reformatted := strings.NewReplacer("{", "{\n ", ":", " : ", "}", "\n}", "A", `\u0041`).Replace(encryptedPhone)
	require.Equal(t, `{"data": ["555-0100"]}`, decrypt(t, keys, `{"data": [`+reformatted+`]}`))
	for _, c := range []struct{ id, payload, want string }{
		{"e-2", encryptedPhone, "another event id"},
		{"e-1", encryptedPhone[:30] + "AAAA" + encryptedPhone[34:], "altered"},
		{"e-1", `{"$encrypted":"AQ=="}`, "malformed"},
		{"e-1", `{"$encrypted":`, "not valid JSON"},
	} {
		_, err := keys.Decrypt(c.id, []byte(c.payload))
		require.ErrorContains(t, err, c.want)
	}
}

func TestKeys_RejectWrongFiles(t *testing.T) {
	t.Parallel()
	_, err := protect.LoadEncryptionKeys("testdata/missing.json")
	require.ErrorContains(t, err, "missing.json")
	_, err = protect.LoadEncryptionKeys("testdata/hash.json")
	require.ErrorContains(t, err, "expected AES256_SIV")
	_, err = protect.LoadHashKey("testdata/keys.json")
	require.ErrorContains(t, err, "expected HMAC_SHA256_PRF")
	for _, text := range []string{"", "{}", "secret", `{"key":[{}]}`} {
		_, err = protect.ParseEncryptionKeys([]byte(text))
		require.Error(t, err)
		require.NotContains(t, err.Error(), "secret")
	}
}

// The Python and Spring consumers decrypt the same records.
func TestDecrypt_FollowsTheConsumersSharedCases(t *testing.T) {
	t.Parallel()
	var file struct {
		Cases []struct {
			Name, Value, Fails string
			Keys               bool
		}
	}
	text, err := os.ReadFile("../../sdk/payload-cases.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &file))
	keys, err := protect.LoadEncryptionKeys("testdata/keys.json")
	require.NoError(t, err)
	for _, c := range file.Cases {
		switch plain, err := keys.Decrypt("e1", []byte(c.Value)); {
		case !c.Keys:
		case c.Fails == "another event" || c.Fails == "key 2":
			require.ErrorContains(t, err, c.Fails, c.Name)
		default:
			require.NoError(t, err, c.Name)
			require.Equal(t, strings.Contains(c.Name, "only looks"), strings.Contains(string(plain), "$encrypted"), c.Name)
		}
	}
}
