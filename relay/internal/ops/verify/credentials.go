package verify

import (
	"bytes"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// Records of older relays and of other producers have the credential headers that a relay withholds. As headers, those
// are ignored. But Eventuate's envelope and structured CloudEvents put a row's headers into the value.

// withheldFirst are the only names that release 0.8.0 withheld.
var withheldFirst = []string{"authorization", "proxy-authorization", "cookie", "set-cookie", "*password", "*secret", "*api-key"}

// valuesWithCredentials returns the values other than the usual one that an event has if fewer credentials are withheld.
func valuesWithCredentials(encoder record.Encoder, e *event.Event, to record.Destination, usual []byte) (values [][]byte) {
	for _, withheld := range [][]string{withheldFirst, nil} {
		allowed := len(encoder.AllowHeaders)
		for _, h := range e.Headers {
			if credential.Withheld(nil, encoder.AllowHeaders, h.Name) && !credential.Match(encoder.DenyHeaders, h.Name) && !credential.Match(withheld, h.Name) {
				encoder.AllowHeaders = append(slices.Clip(encoder.AllowHeaders), h.Name)
			}
		}
		if len(encoder.AllowHeaders) == allowed {
			continue
		}
		if record, failure := encoder.Encode(e, to); failure == nil && !bytes.Equal(record.Value, usual) {
			values = append(values, record.Value)
		}
	}
	return values
}
