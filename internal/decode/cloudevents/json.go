// Package cloudevents writes and reads the JSON event format of CloudEvents 1.0. JSON data keeps its bytes.
package cloudevents

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"
)

const (
	// MediaType is the content type of the format.
	MediaType = "application/cloudevents+json"
	// WrappedHeader marks a record whose envelope the relay added, as opposed to a payload that is a CloudEvent.
	WrappedHeader = "postrider_wrapped"
)

// Event is what a consumer needs of a CloudEvent.
type Event struct {
	ID, Source, Type, ContentType, DataRef string
	Data                                   []byte // nil if the event has none
}

// Structured reports whether a content type announces the format.
func Structured(contentType string) bool { return strings.EqualFold(mediaType(contentType), MediaType) }

func mediaType(contentType string) string {
	media, _, _ := strings.Cut(contentType, ";")
	return strings.TrimSpace(media)
}

func isJSON(media string) bool {
	media = strings.ToLower(media)
	return strings.HasSuffix(media, "/json") || strings.HasSuffix(media, "+json")
}

// Format returns an event with the attributes, which must include datacontenttype, in sorted order.
func Format(attributes map[string]string, data []byte) []byte {
	b, _ := json.Marshal(attributes) // strings always encode
	b = b[:len(b)-1]
	media, text := mediaType(attributes["datacontenttype"]), utf8.Valid(data)
	switch {
	// The Go SDK rejects inline JSON of a +json type, whereas base64 is valid for every type.
	case text && (media == "application/json" || media == "text/json") && json.Valid(data):
		b = append(append(b, `,"data":`...), data...)
	case text && !isJSON(media) && (strings.HasPrefix(media, "text/") || strings.HasSuffix(media, "xml")):
		quoted, _ := json.Marshal(string(data))
		b = append(append(b, `,"data":`...), quoted...)
	default:
		b = append(base64.StdEncoding.AppendEncode(append(b, `,"data_base64":"`...), data), '"')
	}
	return append(b, '}')
}

// Parse reads an event. Its errors never quote the value.
func Parse(value []byte) (Event, error) {
	doc := struct {
		SpecVersion, ID, Source, Type, DataContentType, DataRef string
		Data                                                    json.RawMessage
		Base64                                                  []byte `json:"data_base64"`
	}{DataContentType: "application/json"}
	if json.Unmarshal(value, &doc) != nil || doc.SpecVersion == "" || doc.ID == "" {
		return Event{}, errors.New("the value is not a CloudEvent in JSON format")
	}
	e := Event{ID: doc.ID, Source: doc.Source, Type: doc.Type, ContentType: doc.DataContentType, DataRef: doc.DataRef, Data: doc.Data}
	switch {
	case doc.Base64 != nil:
		e.Data = doc.Base64
	case doc.Data != nil && !isJSON(mediaType(e.ContentType)):
		var text string
		if json.Unmarshal(doc.Data, &text) != nil {
			return Event{}, errors.New("the CloudEvent's data must be a string, because its datacontenttype is not JSON")
		}
		e.Data = []byte(text)
	}
	return e, nil
}
