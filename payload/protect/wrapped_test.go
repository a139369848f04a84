package protect_test

import (
	"encoding/base64"
	"encoding/hex"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
)

const frame = "\x00\x00\x00\x00\x07"

// wrappings returns the record values that the relay can make of a payload.
func wrappings(payload string) []string {
	b := []byte(payload)
	eventuate := `{"headers":{"ID":"e-1"},"payload":` + strconv.Quote(payload) + `}`
	cloudEvent := `{"id":"e-1","specversion":"1.0","data_base64":"` + base64.StdEncoding.EncodeToString(b) + `"}`
	all := []string{frame + payload, frame + eventuate, cloudEvent, frame + cloudEvent,
		`{"id":"e-1","specversion":"1.0","data":` + strconv.Quote(payload) + `}`}
	forms := []string{payload, eventuate}
	for _, text := range []string{payload, eventuate, `{"eventId":"e-1","eventType":"T","aggregateId":"a","payload":` + payload + `}`,
		base64.StdEncoding.EncodeToString(b), base64.URLEncoding.EncodeToString(b), hex.EncodeToString(b)} {
		all, forms = append(all, text), append(forms, strconv.Quote(text))
	}
	for _, form := range forms {
		for _, v := range []string{form, `{"payload":` + form + `,"tenant":1}`} {
			all = append(all, v, `{"schema":{"type":"string"},"payload":`+v+`}`)
		}
	}
	return all
}

func TestDecrypt_RestoresFieldsInsideEveryWrapper(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	_, otherKeys, _, _ := rotate(t)
	for _, start := range []string{`{"???":`, `{"????":`, `{"?????":`} { // each alignment in base64
		want := wrappings(start + `"555-0100"}`)
		for i, value := range wrappings(start + encryptedPhone + `}`) {
			require.Equal(t, want[i], decrypt(t, keys, value))
			require.Equal(t, want[i], decrypt(t, keys, want[i]))
			_, err := otherKeys.Decrypt("e-1", []byte(value))
			require.ErrorContains(t, err, "missing or disabled", value)
		}
	}
}

func TestDecrypt_RestoresAFieldThatWasWrittenAsAString(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	for _, start := range []string{`{"phone":`, `{"payload":`, frame + `{"phone":`} {
		require.Equal(t, start+`"555-0100"}`, decrypt(t, keys, start+strconv.Quote(encryptedPhone)+`}`))
	}
	_, err := keys.Decrypt("e-2", []byte(frame+`{"phone":`+strconv.Quote(encryptedPhone)+`}`))
	require.ErrorContains(t, err, "another event id")
}

func TestDecrypt_PassesTextThatMentionsTheMarker(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	for _, value := range append(wrappings(`{"note":` + strconv.Quote(encryptedPhone) + `}`)[1:],
		"is it $encrypted?", frame+"\x14$encrypted", `{"payload":"{\"a\":{\"$encrypted\":\"x\"}}"}`, `["{\"$encrypted\":"]`) {
		out, err := keys.Decrypt("e-2", []byte(value))
		require.NoError(t, err, value)
		require.Equal(t, value, string(out))
	}
}

func TestDecrypt_FailsOnCiphertextOutsideJSON(t *testing.T) {
	t.Parallel()
	keys := loadKeys(t, "testdata/keys.json")
	ciphertext := encryptedPhone[len(`{"$encrypted":"`) : len(encryptedPhone)-2]
	for _, value := range []string{frame + "z" + encryptedPhone, frame + "z" + strconv.Quote(encryptedPhone),
		frame + "\x02\x14$encrypted\x58" + ciphertext, frame + "z" + hex.EncodeToString([]byte(encryptedPhone)),
		"Struct{phone=Struct{$encrypted=" + ciphertext + "}}"} {
		_, err := keys.Decrypt("e-1", []byte(value))
		require.ErrorContains(t, err, "not valid JSON", value)
	}
}

// FuzzDecrypt checks that a value is unchanged if none of its fields belongs to the event.
func FuzzDecrypt(f *testing.F) {
	for _, value := range wrappings(`{"a":{"$encrypted":1},"b":` + strconv.Quote(encryptedPhone) + `}`) {
		f.Add(value)
	}
	keys := loadKeys(f, "testdata/keys.json")
	f.Fuzz(func(t *testing.T, value string) {
		if out, err := keys.Decrypt("e-2", []byte(value)); err == nil {
			require.Equal(t, value, string(out))
		}
	})
}
