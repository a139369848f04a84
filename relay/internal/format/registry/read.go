package registry

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/avrojson"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// Compare reads a value under the schema whose id it carries, and says how it differs from a JSON document. The
// error is a *event.Failure only if the registry is unavailable.
func (r *Registry) Compare(to Target, value, document []byte) error {
	s, err := r.schemaOf(to, value)
	if err != nil {
		return err
	}
	if to.Kind == sr.TypeJSON {
		if body := value[headerSize:]; !bytes.Equal(body, document) && !bytes.Equal(body, jsontext.QuoteEncrypted(document)) {
			return errors.New("the document has other contents")
		}
		return nil
	}
	d, err := avrojson.NewDocument(document, to.EventType)
	if err != nil {
		return err
	}
	compiled, _ := s.avro()
	data := value[headerSize:]
	if compiled.IsBytes() {
		if compiled.Compare(data, d) == nil { // An earlier release wrote it with its length.
			return nil
		}
		data = withLength(data)
	}
	if err := compiled.Compare(data, d); err != nil {
		return fmt.Errorf("under schema %d, %w", s.ID, err)
	}
	return nil
}

// Content returns the same bytes for keys or values that decode to the same data, whichever schemas they carry. It
// returns anything that it cannot decode as it is.
func (r *Registry) Content(to Target, value []byte) ([]byte, *event.Failure) {
	s, err := r.schemaOf(to, value)
	if err != nil {
		failure, _ := errors.AsType[*event.Failure](err)
		return value, failure
	}
	if to.Kind == sr.TypeJSON {
		return append(frame(0, len(value)), value[headerSize:]...), nil
	}
	compiled, _ := s.avro()
	data, isValue := value[headerSize:], to.KeyOf == ""
	if isValue && compiled.IsBytes() {
		data = withLength(data)
	}
	decoded, err := compiled.Decode(data)
	if err != nil {
		return value, nil
	}
	if raw, ok := decoded.([]byte); ok && isValue {
		decoded = withoutLengths(raw)
	}
	return fmt.Appendf(frame(0, len(value)), "%#v", decoded), nil // This sorts maps and quotes strings.
}

// idKey identifies a schema. Each registry context assigns its own ids.
type idKey struct {
	context string
	id      int
}

// schemaOf returns the schema that a value carries, which compiles.
func (r *Registry) schemaOf(to Target, value []byte) (*schema, error) {
	if !Framed(value) {
		return nil, errors.New("it has no schema id")
	}
	id, within := schemaID(value), contextOf(to.Subject)
	l := cached(r, &r.byID, idKey{within, id}, forever, func(ctx context.Context) *lookup {
		s, err := r.fetch(sr.WithParams(ctx, sr.Subject(within)), "/schemas/ids/"+strconv.Itoa(id))
		if s.ID = id; err == nil {
			err = r.resolve(ctx, s, inContextOf(within, s.Subject), s.References, new(0))
		}
		// An id that no registry could have assigned gets a plain 404.
		if answer, ok := errors.AsType[*sr.ResponseError](err); ok && answer.StatusCode == http.StatusNotFound {
			return &lookup{}
		} else if err != nil {
			return &lookup{failure: r.failed(fmt.Sprint("of schema ", id), err)}
		}
		return &lookup{versions: []*schema{s}}
	})
	switch {
	case l.failure != nil:
		return nil, l.failure
	case l.versions == nil || l.versions[0].compile(to.Kind) != nil:
		return nil, fmt.Errorf("the registry has no usable %s schema with its id, %d", to.Kind, id)
	}
	return l.versions[0], nil
}
