package protect_test

import (
	"encoding/base64"
	"encoding/json"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/protect"
)

// The Python and Spring consumers refuse the same files.
func TestParseEncryptionKeys_SaysWhatIsWrongAndWhere(t *testing.T) {
	t.Parallel()
	var file struct {
		Cases []struct{ Name, Text, Replace, With, Says, Go string }
	}
	text, err := os.ReadFile("../../sdk/key-file-cases.json")
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &file))
	good, err := os.ReadFile("testdata/keys.json")
	require.NoError(t, err)
	for _, c := range file.Cases {
		if c.Replace != "" {
			c.Text = strings.Replace(string(good), c.Replace, c.With, 1)
		}
		if c.Go != "" {
			c.Says = c.Go
		}
		if _, err := protect.ParseEncryptionKeys([]byte(c.Text)); c.Says == "" {
			assert.NoError(t, err, c.Name)
		} else if assert.ErrorContains(t, err, c.Says, c.Name) {
			assert.NotContains(t, err.Error(), "AQIDBAUG", c.Name)
		}
	}
	for edit, want := range map[[2]string]string{
		{`"primaryKeyId": 1`, `"primaryKeyId": 7`}: "primaryKeyId is missing or names no key",
		{`"value"`, `"AQIDBAUG"`}:                  "line 7, column 9 has a field that Tink keysets do not have",
		{`"keyId": 1`, `"keyId": 1, "keyId": 1`}:   "line 11, column 19 has a duplicate field",
	} {
		_, err := protect.ParseEncryptionKeys([]byte(strings.Replace(string(good), edit[0], edit[1], 1)))
		assert.ErrorContains(t, err, want)
	}
}

func TestDecrypt_ReadsWhatAKeyEncryptedUnderAnotherPrefixType(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	tink, err := base64.StdEncoding.DecodeString(strings.Split(encryptedPhone, `"`)[3])
	require.NoError(t, err)
	for name, ciphertext := range map[string][]byte{"RAW": tink[5:], "CRUNCHY": append([]byte{0}, tink[1:]...)} {
		field := `{"$encrypted":"` + base64.StdEncoding.EncodeToString(ciphertext) + `"}`
		require.Equal(t, `"555-0100"`, decrypt(t, keys, field), name)
		_, err := keys.Decrypt("e-2", []byte(field))
		require.Error(t, err, name)
	}
}
