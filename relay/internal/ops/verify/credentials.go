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

// valueWithCredentials returns the value that an event has unless its credentials are withheld, or nil if that is usual.
func valueWithCredentials(encoder record.Encoder, e *event.Event, to record.Destination, usual []byte) []byte {
	allowed := len(encoder.AllowHeaders)
	for _, h := range e.Headers {
		if credential.Unmistakable(h.Name) && !credential.Match(encoder.DenyHeaders, h.Name) {
			encoder.AllowHeaders = append(slices.Clip(encoder.AllowHeaders), h.Name)
		}
	}
	if len(encoder.AllowHeaders) == allowed {
		return nil
	}
	if record, failure := encoder.Encode(e, to); failure == nil && !bytes.Equal(record.Value, usual) {
		return record.Value
	}
	return nil
}
