package verify

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"regexp"
)

var (
	// encryptedField also matches inside strings, where envelopes and record formats put the payload.
	encryptedField = regexp.MustCompile(`(\$encrypted\\*"\s*:\s*\\*")([\w+/=-]+)`)
	// base64String matches how CloudEvents and Connect's JSON formats spell a binary payload.
	base64String = regexp.MustCompile(`"[A-Za-z0-9+/]{60,}={0,2}"`)
)

// ignoreKeys hides which key encrypted each field, so that records still match their rows after a rotation. A field
// in clear does not match an encrypted one. The length stays the same, which keeps Avro data readable.
func (c *Checker) ignoreKeys(eventID string, value []byte) []byte {
	if c.keys == nil || len(value) == 0 {
		return value
	}
	value = base64String.ReplaceAllFunc(value, func(quoted []byte) []byte {
		payload, err := base64.StdEncoding.AppendDecode(nil, quoted[1:len(quoted)-1])
		if err != nil || !encryptedField.Match(payload) {
			return quoted
		}
		return fmt.Appendf(nil, "%q", base64.StdEncoding.EncodeToString(c.ignoreKeys(eventID, payload)))
	})
	return encryptedField.ReplaceAllFunc(value, func(field []byte) []byte {
		parts := encryptedField.FindSubmatch(field)
		plain, err := c.keys.Decrypt(eventID, fmt.Appendf(nil, `{"$encrypted":"%s"}`, parts[2]))
		if err != nil {
			return field
		}
		hashed := fmt.Appendf(nil, "%s%016x", parts[1], hash(plain)) // Every ciphertext is longer than that.
		return append(hashed, bytes.Repeat([]byte("0"), max(0, len(field)-len(hashed)))...)
	})
}
