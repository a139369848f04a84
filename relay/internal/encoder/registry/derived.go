package registry

import (
	"context"
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/encoder/connect"
)

// maxVersions bounds the versions of a subject that are searched, newest first.
const maxVersions = 200

type derivedKey struct {
	subject string
	schema  [sha256.Size]byte
}

// EncodeDerived frames a value under the Avro schema that Connect's converters derive from it. Those converters differ
// in detail, so it prefers a registered version of the same shape to registering its own.
func (r *Registry) EncodeDerived(subject string, d connect.Datum, sizeHint int) ([]byte, *relay.Failure) {
	schema := d.AvroSchema()
	l := cached(r, r.derived, derivedKey{subject, sha256.Sum256(schema)}, math.MaxInt64, func(ctx context.Context) *lookup {
		return r.askDerived(ctx, subject, string(schema))
	})
	if l.failure != nil {
		return nil, l.failure
	}
	return d.AppendAvro(append(frame(l.id, sizeHint), l.prefix...)), nil
}

func (r *Registry) askDerived(ctx context.Context, subject, text string) *lookup {
	derived, err := avro.Parse(text)
	if err != nil {
		return &lookup{failure: &relay.Failure{Class: relay.ClassPermanent, Code: "PAYLOAD_INVALID", Text: fmt.Sprintf("has no valid Avro schema: %.300s", err),
			Hint: "Avro names hold only letters, digits and underscores; fix the row, then run postrider events retry EVENT_ID"}}
	}
	versions, err := r.client.SubjectVersions(ctx, subject)
	if err != nil && !notFound(err) {
		return r.failed(subject, err)
	}
	slices.Sort(versions)
	slices.Reverse(versions)
	want, nullable := shape(derived.Root()), false
	for i, version := range versions[:min(len(versions), maxVersions)] {
		registered, err := r.version(ctx, subject, version)
		if err != nil {
			return r.failed(subject, err)
		}
		// Confluent's converter makes an optional value a union. Apicurio's does not.
		switch registered.shape {
		case want:
			return &lookup{id: registered.id}
		case "[null," + want + ",]":
			return &lookup{id: registered.id, prefix: []byte{2}}
		case "[" + want + ",null,]":
			return &lookup{id: registered.id, prefix: []byte{0}}
		}
		nullable = nullable || i == 0 && strings.HasPrefix(registered.shape, "[")
	}
	l := new(lookup)
	if nullable { // or the new version would not be compatible
		text, l.prefix = `["null",`+text+"]", []byte{2}
	}
	switch {
	case !r.register:
		return r.missing(subject, "has no schema of this shape, and schema_registry.new_schemas is refuse")
	case r.dryRun:
		return l
	}
	if l.id, err = r.client.RegisterSchema(ctx, subject, sr.Schema{Schema: text}, -1, -1); err != nil {
		return r.failed(subject, err)
	}
	return l
}

type versionKey struct {
	subject string
	number  int
}

type version struct {
	id    int
	shape string // empty if the schema is not Avro
}

// version remembers what it fetched, so that a search that timed out gets further the next time.
func (r *Registry) version(ctx context.Context, subject string, number int) (version, error) {
	key := versionKey{subject, number}
	if v, ok := r.versions[key]; ok {
		return v, nil
	}
	s, err := r.client.SchemaByVersion(ctx, subject, number)
	if err != nil {
		return version{}, err
	}
	v := version{id: s.ID}
	if parsed, err := avro.Parse(s.Schema.Schema); err == nil {
		v.shape = shape(parsed.Root())
	}
	if len(r.versions) >= maxCached {
		clear(r.versions)
	}
	r.versions[key] = v
	return v, nil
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
