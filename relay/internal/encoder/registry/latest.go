package registry

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing/fstest"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/relay"
)

const (
	// refreshAfter is how soon a subject's new version is used.
	refreshAfter  = time.Minute
	maxReferences = 100
)

type latestKey struct {
	subject string
	kind    sr.SchemaType
}

// EncodeLatest frames a JSON document under the latest schema of a subject, which must be of the given type.
func (r *Registry) EncodeLatest(subject string, kind sr.SchemaType, document []byte) ([]byte, *relay.Failure) {
	var err error
	var l *lookup
	for _, maxAge := range [...]time.Duration{refreshAfter, retryAfter} { // a document may be ahead of the cached schema
		l = cached(r, r.latest, latestKey{subject, kind}, maxAge, func(ctx context.Context) *lookup { return r.askLatest(ctx, subject, kind) })
		if l.failure != nil {
			return nil, l.failure
		}
		var value []byte
		if value, err = l.encode(frame(l.id, len(document)), document); err == nil {
			return value, nil
		}
	}
	if outage := r.currentOutage(); outage != nil {
		return nil, outage
	}
	return nil, &relay.Failure{Class: relay.ClassPermanent, Code: "PAYLOAD_INVALID",
		Text: fmt.Sprintf("does not fit schema %d of subject %.200q: %v", l.id, subject, err),
		Hint: "fix the row or register a schema that fits, then run postrider events retry EVENT_ID"}
}

// currentOutage is not nil if the last attempt to refresh a schema may have failed.
func (r *Registry) currentOutage() *relay.Failure {
	r.asking.Lock()
	defer r.asking.Unlock()
	if r.outage != nil && time.Since(r.outage.at) < 2*retryAfter {
		return r.outage.failure
	}
	return nil
}

// reference is a schema that another one names.
type reference struct{ name, text string }

func (r *Registry) askLatest(ctx context.Context, subject string, kind sr.SchemaType) *lookup {
	latest, err := r.client.SchemaByVersion(ctx, subject, -1)
	if err != nil {
		return r.failed(subject, err)
	}
	var references []reference
	if err := r.resolve(ctx, latest.References, &references, new(0)); errors.Is(err, errReferences) {
		return r.missing(subject, err.Error())
	} else if err != nil {
		return r.failed(subject, err)
	}
	compile := compileAvro
	if kind == sr.TypeJSON {
		compile = compileJSONSchema
	}
	// Some registries report no type, which reads as Avro.
	if latest.Type != kind && latest.Type != sr.TypeAvro || kind == sr.TypeJSON && isAvroRecord(latest.Schema.Schema) {
		return r.missing(subject, fmt.Sprintf("has a schema of type %s, not %s", latest.Type, kind))
	}
	encode, err := compile(latest.Schema.Schema, references)
	if err != nil {
		return r.missing(subject, fmt.Sprintf("has no usable %s schema: %.300s", kind, err))
	}
	return &lookup{id: latest.ID, encode: encode}
}

var errReferences = fmt.Errorf("has more than %d references", maxReferences)

// resolve lists each referenced schema after those that it refers to.
func (r *Registry) resolve(ctx context.Context, wanted []sr.SchemaReference, found *[]reference, asked *int) error {
	for _, ref := range wanted {
		if slices.ContainsFunc(*found, func(f reference) bool { return f.name == ref.Name }) {
			continue
		}
		if *asked++; *asked > maxReferences {
			return errReferences
		}
		s, err := r.client.SchemaByVersion(ctx, ref.Subject, ref.Version)
		if err == nil {
			err = r.resolve(ctx, s.References, found, asked)
		}
		if err != nil {
			return err
		}
		*found = append(*found, reference{ref.Name, s.Schema.Schema})
	}
	return nil
}

// compileJSONSchema uses the event catalog's validator, which limits its own work and never quotes a value.
func compileJSONSchema(text string, references []reference) (func(b, document []byte) ([]byte, error), error) {
	const name = "record"
	files := fstest.MapFS{}
	for _, ref := range append(references, reference{name + ".json", text}) {
		files[ref.name] = &fstest.MapFile{Data: []byte(ref.text)}
	}
	schemas, err := catalog.LoadFS(files)
	return func(b, document []byte) ([]byte, error) {
		if err := schemas.Validate(name, document); err != nil {
			return nil, err
		}
		return append(b, document...), nil
	}, err
}
