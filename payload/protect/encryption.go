package protect

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/tink-crypto/tink-go/v2/core/cryptofmt"

	"github.com/postrider/postrider/internal/base/jsonpath"
)

// ErrOtherEvent is wrapped by [EncryptionKeys.Decrypt] if a field's key is known, but the field fails authentication.
var ErrOtherEvent = errors.New("a field was altered or was encrypted for another event id")

// An encrypted value is an object, so that text typed by an end user is never mistaken for one.
const marker = `"$encrypted"`

func (k *EncryptionKeys) appendEncrypted(out []byte, eventID string, plain []byte) ([]byte, error) {
	ciphertext, err := k.cipher.EncryptDeterministically(plain, []byte(eventID))
	if err != nil {
		return nil, err
	}
	out = append(out, `{`+marker+`:"`...)
	return append(base64.StdEncoding.AppendEncode(out, ciphertext), `"}`...), nil
}

func (k *EncryptionKeys) decryptValue(eventID string, encoded []byte) ([]byte, error) {
	ciphertext, err := base64.StdEncoding.AppendDecode(nil, encoded)
	if err != nil || len(ciphertext) < cryptofmt.TinkPrefixSize {
		return nil, errors.New("an encrypted field is malformed")
	}
	plain, err := k.cipher.DecryptDeterministically(ciphertext, []byte(eventID))
	if err == nil {
		return jsonpath.Read(plain)
	}
	if plain, ok := k.decryptUnderOtherPrefix(eventID, ciphertext); ok {
		return jsonpath.Read(plain)
	}
	if id := binary.BigEndian.Uint32(ciphertext[1:]); !k.enabled[id] {
		return nil, fmt.Errorf("key %d is missing or disabled; deploy the current key file", id)
	}
	return nil, ErrOtherEvent
}

// decryptUnderOtherPrefix reads what a key encrypted before its outputPrefixType was set to TINK, which earlier releases
// did not require. RAW has no prefix, and CRUNCHY and LEGACY start theirs with 0.
func (k *EncryptionKeys) decryptUnderOtherPrefix(eventID string, ciphertext []byte) (plain []byte, ok bool) {
	for id := range k.enabled {
		prefix := binary.BigEndian.AppendUint32([]byte{cryptofmt.LegacyStartByte}, id)
		body := bytes.TrimPrefix(ciphertext, prefix)
		prefix[0] = cryptofmt.TinkStartByte
		if plain, err := k.cipher.DecryptDeterministically(append(prefix, body...), []byte(eventID)); err == nil {
			return plain, true
		}
	}
	return nil, false
}

// cutEncrypted splits off the encrypted value at the start of text. JSON columns may have added spaces.
func cutEncrypted(text []byte) (encoded, rest []byte, ok bool) {
	for _, token := range [...]string{"{", marker, ":"} {
		if text, ok = bytes.CutPrefix(text, []byte(token)); !ok {
			return nil, nil, false
		}
		text = skipSpace(text)
	}
	if text[0] != '"' {
		return nil, nil, false
	}
	n := jsonpath.End(text)
	rest, ok = bytes.CutPrefix(skipSpace(text[n:]), []byte("}"))
	return jsonpath.Value(text[:n]).Text(), rest, ok
}
