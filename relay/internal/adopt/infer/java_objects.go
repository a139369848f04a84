package infer

import (
	"bytes"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
)

// javaStream is how Java's serialization begins: as bytes, and in Base64.
var javaStream = [][]byte{{0xAC, 0xED, 0x00, 0x05}, []byte("rO0AB")}

// checkJavaObjects asks about payloads that only the old publisher can turn into what consumers read.
func (in *inference) checkJavaObjects(events []event.Event) {
	serialized := func(e event.Event) bool {
		return slices.ContainsFunc(javaStream, func(prefix []byte) bool { return bytes.HasPrefix(e.Payload, prefix) })
	}
	if slices.ContainsFunc(events, serialized) && !in.given["record.content_type"] {
		in.ask("some sampled payloads are serialized Java objects, which the relay would publish without decoding them",
			diagnosis.Say("make the service store the record's value itself, such as JSON, and let the old publisher send the existing rows"),
			diagnosis.Say("if the rows with such payloads are all sent, name the type of the new ones, as in "+setFlag("record.content_type", record.DefaultContentType)),
			diagnosis.Say("or, if consumers do read Java's serialization, add "+setFlag("record.content_type", "application/x-java-serialized-object")))
	}
}
