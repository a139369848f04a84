package protect_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func decodeObject(t *testing.T, text string) (object map[string]json.RawMessage) {
	t.Helper()
	require.NoError(t, json.Unmarshal([]byte(strings.TrimPrefix(text, "\ufeff")), &object))
	return object
}

// FuzzApply checks that encryption round-trips byte for byte, and compares other actions with encoding/json.
func FuzzApply(f *testing.F) {
	for _, seed := range []string{
		`{"a":1,"b":"x\"}","c":[1, {}],"d":2}`, ` { "\u0061" : [ ] , "a":{"b":null} } `, `[[1,"{"],{"a":-0.0}]`, `null`,
		`{"c":[` + encryptedPhone + `]}`, `{"$encrypted":"","b":1}`,
	} {
		f.Add(seed)
	}
	keys := loadKeys(f, "testdata/keys.json")
	encrypter, redactor := protector(f, keys, "encrypt *.*"), protector(f, keys, "keep a keep b keep c drop a mask b")
	f.Fuzz(func(t *testing.T, payload string) {
		if plain, err := keys.Decrypt("e-1", []byte(payload)); err == nil {
			if out, err := encrypter.Apply("e-1", "T", []byte(payload)); err == nil {
				require.Equal(t, string(plain), decrypt(t, keys, string(out)))
			}
		}
		out, err := redactor.Apply("e-1", "T", []byte(payload))
		if err != nil {
			require.Nil(t, out)
			return
		}
		want := decodeObject(t, payload)
		for name, value := range want {
			if name != "b" && name != "c" {
				delete(want, name)
			} else if name == "b" && string(value) != "null" {
				want[name] = []byte(`"***"`)
			}
		}
		require.Equal(t, want, decodeObject(t, string(out)))
	})
}
