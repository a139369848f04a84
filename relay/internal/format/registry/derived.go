package registry

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/connect"
)

type derivedKey struct {
	subject   string
	schema    [sha256.Size]byte
	preferred *schema
}

// EncodeDerived frames a key or value under the Avro schema that Connect's converters derive from it. Those converters
// differ in detail, so it prefers a registered version of the same shape to registering its own.
func (r *Registry) EncodeDerived(to Target, d connect.Datum, sizeHint int) ([]byte, *event.Failure) {
	text := d.AvroSchema()
	key := derivedKey{subject: to.Subject, schema: sha256.Sum256(text)}
	// A shape's schema is cached for good, but the subject can gain a rule at any time.
	subject := r.subject(to.Subject, refreshAfter)
	failure := subject.failure
	if failure == nil && to.KeyOf != "" {
		key.preferred, failure = r.keySchema(to, subject)
	} else if failure != nil && failure.Code == codeNotFound {
		failure = nil
	}
	if failure != nil {
		return nil, failure
	}
	l := cached(r, &r.derived, key, forever, func(ctx context.Context) *lookup { return r.askDerived(ctx, key, string(text)) })
	if l.failure != nil {
		return nil, l.failure
	}
	framed := d.AppendAvro(append(frame(l.id, sizeHint), l.prefix...))
	if l.prefix == nil && d.Schema != nil && d.Schema.Type == connect.Bytes {
		framed = r.reframeBytes(to, framed)
	}
	return framed, nil
}

func (r *Registry) askDerived(ctx context.Context, key derivedKey, text string) *lookup {
	derived, err := avro.Parse(text)
	if err != nil {
		return &lookup{failure: &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_INVALID", Text: fmt.Sprintf("has no valid Avro schema: %.300s", err),
			Hint: diagnosis.Say("Avro names hold only letters, digits and underscores; fix the row, then run ").Run("postrider events retry EVENT_ID")}}
	}
	subject := r.askSubject(ctx, key.subject)
	if subject.failure != nil && subject.failure.Code != codeNotFound {
		return subject
	}
	want := shape(derived.Root())
	for _, registered := range append([]*schema{key.preferred}, subject.versions...) {
		if registered == nil || registered.writeRule() != "" {
			continue
		}
		// Confluent's converter makes an optional value a union. Apicurio's does not.
		switch registered.shape() {
		case want:
			return &lookup{id: registered.ID}
		case "[null," + want + ",]":
			return &lookup{id: registered.ID, prefix: []byte{2}}
		case "[" + want + ",null,]":
			return &lookup{id: registered.ID, prefix: []byte{0}}
		}
	}
	l := new(lookup)
	if len(subject.versions) > 0 && strings.HasPrefix(subject.versions[0].shape(), "[") { // or the new version would not be compatible
		text, l.prefix = `["null",`+text+"]", []byte{2}
	}
	switch {
	case subject.stale != nil:
		l.failure = subject.stale
	case !r.register:
		l.failure = r.missing(key.subject, "has no schema of this shape, and schema_registry.new_schemas is refuse")
	case !r.o.DryRun:
		l.id, l.failure = r.registerDerived(ctx, key.subject, text)
	}
	return l
}

// registerDerived reads the subject back, because a registry can attach its default rules to a new version.
func (r *Registry) registerDerived(ctx context.Context, subject, text string) (int, *event.Failure) {
	id, err := r.client.RegisterSchema(ctx, subject, sr.Schema{Schema: text}, -1, -1)
	if err != nil {
		return 0, r.failed(subject, err)
	}
	l := r.askSubject(ctx, subject)
	l.at = time.Now()
	if l.failure == nil {
		r.subjects.put(subject, l)
	}
	return id, l.failure
}

// shape is the same for schemas that encode and decode the same values.
func shape(n *avro.SchemaNode) string {
	var b strings.Builder
	switch {
	case n.Branches != nil:
		for i := range n.Branches {
			b.WriteString(shape(&n.Branches[i]) + ",")
		}
		return "[" + b.String() + "]"
	case n.Items != nil:
		return "array(" + shape(n.Items) + ")"
	case n.Type == "record":
		for i := range n.Fields {
			b.WriteString(n.Fields[i].Name + ":" + shape(&n.Fields[i].Type) + ",")
		}
		return "{" + b.String() + "}"
	case n.LogicalType != "":
		return fmt.Sprint(n.Type, "/", n.LogicalType, "/", n.Scale)
	}
	return n.Type
}
