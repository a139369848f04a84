package consumer

import (
	"cmp"
	"slices"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/cloudevents"
	"github.com/postrider/postrider/internal/wrapper"
)

// unwrap replaces a structured CloudEvent with its data, and sets content-type and ce_id to match. It leaves another
// producer's event alone if ids can identify it as it is, because existing handlers parse such envelopes themselves.
func unwrap(e *Event, ids inbox.IDSource) error {
	if e.Payload == nil || !cloudevents.Structured(string(e.Header("content-type"))) {
		return nil
	}
	if e.Header(cloudevents.WrappedHeader) == nil {
		if _, err := ids.ID(inbox.Record{Value: e.Payload, Headers: e.Headers}); err == nil {
			return nil
		}
	}
	event, err := cloudevents.Parse(wrapper.Plain(e.Payload))
	if err != nil {
		return classify(ClassUndecodable, err)
	}
	e.Payload, e.Type = event.Data, cmp.Or(e.Type, event.Type)
	e.Headers = slices.DeleteFunc(e.Headers, func(h Header) bool { return h.Name == "content-type" || h.Name == cloudevents.WrappedHeader })
	e.Headers = append(e.Headers, Header{Name: "content-type", Value: []byte(event.ContentType)}, Header{Name: "ce_id", Value: []byte(event.ID)})
	return nil
}
