package record

import (
	"encoding/json"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/column"
)

// eventuateEnvelope builds the value that Eventuate Tram's consumers read. They detect duplicates by the ID header,
// which a row with a database-generated id lacks.
func (c *Encoder) eventuateEnvelope(e *event.Event) ([]byte, *event.Failure) {
	if !utf8.Valid(e.Payload) {
		return nil, &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_NOT_TEXT",
			Text: "the payload is not UTF-8 text, which record.envelope: eventuate requires",
			Hint: diagnosis.Say("set record.envelope: none, or write text payloads")}
	}
	headers := map[string]string{"ID": e.ID}
	for _, h := range e.Headers {
		// The relay's own headers are no part of the message, which must be the same when it is replayed.
		if h.Name == replayHeader || c.Convert != nil && column.IsHeader(h.Name) {
			continue
		}
		if !c.withholds(h.Name) && (h.Name != "ID" || len(h.Value) > 0) {
			headers[h.Name] = string(h.Value)
		}
	}
	value, _ := json.Marshal(map[string]any{"payload": string(e.Payload), "headers": headers}) // strings always encode
	return value, nil
}
