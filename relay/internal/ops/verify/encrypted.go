package verify

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"regexp"

	"github.com/postrider/postrider/internal/cloudevents"
	"github.com/postrider/postrider/relay"
)

// encryptedField also matches inside a JSON string, where the Eventuate envelope puts the payload.
var encryptedField = regexp.MustCompile(`\$encrypted\\?"\s*:\s*\\?"([\w+/=-]+)`)

// hashValue ignores which key encrypted a field, so that records still match their rows after a rotation.
// A field in clear does not match an encrypted one.
func (c *Checker) hashValue(eventID string, value []byte) uint64 {
	if c.keys == nil || len(value) == 0 {
		return hash(value)
	}
	if c.encoder.Profile == relay.ProfileCloudEventsStructured { // the payload may be in data_base64
		if e, err := cloudevents.Parse(value); err == nil {
			value = bytes.Replace(value, base64.StdEncoding.AppendEncode(nil, e.Data), e.Data, 1)
		}
	}
	return hash(encryptedField.ReplaceAllFunc(value, func(field []byte) []byte {
		plain, err := c.keys.Decrypt(eventID, fmt.Appendf(nil, `{"$encrypted":"%s"}`, encryptedField.FindSubmatch(field)[1]))
		if err != nil {
			return field
		}
		return fmt.Appendf(nil, "%x", hash(plain))
	}))
}
