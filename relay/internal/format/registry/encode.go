package registry

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/payload/catalog"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/avrojson"
	"github.com/postrider/postrider/relay/internal/text/jsontext"
)

// maxValidated bounds the size of a JSON document times the number of versions that it is validated under.
const maxValidated = 32 << 20

// Target says what a key or value is framed for.
type Target struct {
	Subject   string
	Kind      sr.SchemaType
	EventType string // of a value; a key's bytes must not depend on it
	KeyOf     string // the topic of a key, and empty for a value
}

type subjectType struct{ subject, eventType string }

// Encode frames a JSON document. A value takes the newest version of its subject that it fits, and a key the version
// that its topic's keys have.
func (r *Registry) Encode(to Target, document []byte) ([]byte, *event.Failure) {
	maxAge := refreshAfter
	// A new event type may have come with a new version, and yet fit a cached one as another type.
	if seen := (subjectType{to.Subject, to.EventType}); !r.eventTypes.get(seen) {
		maxAge = 0
		defer r.eventTypes.put(seen, true)
	}
	subject := r.subject(to.Subject, maxAge)
	var tried []*schema
	var rejection error
	for _, again := range [...]bool{false, true} { // A document may be ahead of the cached versions.
		if again {
			subject = r.recheck(to.Subject)
		}
		versions, failure := r.candidates(to, subject)
		if failure != nil && again {
			return nil, failure
		}
		if failure != nil || slices.Equal(versions, tried) && !errors.Is(rejection, errUnconfirmed) {
			continue
		}
		var value []byte
		if tried = versions; to.Kind == sr.TypeJSON {
			value, rejection = r.encodeJSON(to, versions, document)
		} else {
			value, rejection = r.encodeAvro(to, versions, document, subject.stale != nil, again)
		}
		if rejection == nil {
			return value, nil
		}
	}
	if subject.stale != nil {
		return nil, subject.stale
	}
	remedy := "fix the row or register a schema that fits"
	if to.KeyOf != "" {
		remedy = "fix the row, or choose another version with record.key.version, which moves keys to other partitions"
	}
	return nil, &event.Failure{Class: event.ClassPermanent, Code: "PAYLOAD_INVALID",
		Text: fmt.Sprintf("does not fit schema %d of subject %.200q: %v", tried[0].ID, to.Subject, rejection),
		Hint: diagnosis.Say(remedy + ", then run ").Run("postrider events retry EVENT_ID")}
}

// Check says what would stop every event of a target. With derived, the relay makes the schemas.
func (r *Registry) Check(to Target, derived bool) (failure *event.Failure) {
	subject := r.subject(to.Subject, refreshAfter)
	switch {
	case !derived:
		_, failure = r.candidates(to, subject)
	case subject.failure != nil && (subject.failure.Code != codeNotFound || !r.register):
		failure = subject.failure
	case subject.failure == nil && to.KeyOf != "":
		_, failure = r.keySchema(to, subject)
	}
	return cmp.Or(failure, subject.stale)
}

// candidates returns the versions to try, in order. The first one compiles.
func (r *Registry) candidates(to Target, subject *lookup) ([]*schema, *event.Failure) {
	if subject.failure != nil {
		return nil, subject.failure
	}
	versions := subject.versions
	if to.KeyOf != "" {
		s, failure := r.keySchema(to, subject)
		if failure != nil {
			return nil, failure
		}
		versions = []*schema{s}
	}
	if err := versions[0].compile(to.Kind); err != nil {
		return nil, cmp.Or(subject.stale, r.unusable(to.Subject,
			fmt.Sprintf("has no usable %s schema in version %d: %.300s", to.Kind, versions[0].Version, err), "register one"))
	}
	if to.Kind == sr.TypeJSON || len(versions) == 1 {
		return versions, nil
	}
	if versions = subject.candidates.get(to.EventType); versions == nil {
		versions = versionsFor(to.EventType, subject.versions)
		subject.candidates.put(to.EventType, versions)
	}
	return versions, nil
}

// versionsFor keeps an event from being published as another type, under a version that lacks its own record.
func versionsFor(eventType string, all []*schema) []*schema {
	naming := slices.DeleteFunc(slices.Clone(all), func(s *schema) bool {
		compiled, err := s.avro()
		return err != nil || s.writeRule() != "" || !compiled.Names(eventType)
	})
	switch {
	case len(naming) == 0:
		return all
	case naming[0] != all[0]: // The record may have been renamed.
		return append(naming, all[0])
	}
	return naming
}

var errUnconfirmed = errors.New("the registry may have a version that fits better")

// encodeAvro reports why the first version does not fit, if none does. It rounds the whole part of a number only if no
// version holds it, and confirms that with the registry before it does so for the first time.
func (r *Registry) encodeAvro(to Target, versions []*schema, text []byte, stale, rechecked bool) (_ []byte, first error) {
	document, err := avrojson.NewDocument(text, to.EventType)
	if err != nil {
		return nil, err
	}
	document.IsKey = to.KeyOf != ""
	var coarse *avrojson.Encoded
	for _, s := range versions {
		compiled, err := s.avro()
		if err != nil || s.writeRule() != "" {
			continue
		}
		encoded, err := compiled.Append(frame(s.ID, min(len(text), 64<<10)), document)
		if err == nil && encoded.Coarse {
			coarse = cmp.Or(coarse, new(encoded))
			continue
		}
		if err == nil {
			if compiled.IsBytes() {
				encoded.Data = r.reframeBytes(to, encoded.Data)
			}
			return encoded.Data, r.warnOf(to, encoded, stale)
		}
		first = cmp.Or(first, err)
		if mismatch, ok := errors.AsType[*avrojson.Mismatch](err); !ok || mismatch.Ambiguous {
			break
		}
	}
	switch {
	case coarse == nil:
		return nil, first
	case (stale || !rechecked) && !r.warned.get(rounding(to, coarse.Rounded)):
		return nil, errUnconfirmed
	}
	return coarse.Data, r.warnOf(to, *coarse, stale)
}

func rounding(to Target, field string) string {
	return fmt.Sprintf("subject %.200q: %s is rounded to the precision of its type", to.Subject, field)
}

// warnOf logs what was rounded or guessed. It refuses a new guess while the subject cannot be refreshed.
func (r *Registry) warnOf(to Target, encoded avrojson.Encoded, stale bool) error {
	if encoded.Rounded != "" {
		r.warn(rounding(to, encoded.Rounded), "write no more digits than the type holds, or register a more precise type")
	}
	if encoded.AsUTF8 != "" && to.KeyOf == "" {
		r.warn(fmt.Sprintf("subject %.200q: the text of %s is written to its bytes as UTF-8", to.Subject, encoded.AsUTF8),
			"if each character stands for one byte, write an array of numbers from 0 to 255 instead")
	}
	if encoded.InvalidUUID != "" && to.KeyOf != "" {
		r.warn(fmt.Sprintf("subject %.200q: keys are UUIDs without hyphens, which Java's UUID conversion rejects", to.Subject),
			"read the keys as strings; adding hyphens would move them to other partitions")
	} else if encoded.InvalidUUID != "" {
		r.warn(fmt.Sprintf("subject %.200q: the default of %s is not a UUID, so Java's UUID conversion rejects it", to.Subject, encoded.InvalidUUID),
			"write the field, or register a valid default")
	}
	if encoded.Unnamed != "" {
		problem := fmt.Sprintf("subject %.200q has no record named like event type %.200q, which is published as %s", to.Subject, to.EventType, encoded.Unnamed)
		if stale && !r.warned.get(problem) {
			return errUnconfirmed
		}
		r.warn(problem, "give the right record the event type as its name or as an alias")
	}
	return nil
}

// encodeJSON reports why the first version does not fit, if none does.
func (r *Registry) encodeJSON(to Target, versions []*schema, document []byte) (_ []byte, first error) {
	spellings := slices.CompactFunc([][]byte{document, jsontext.QuoteEncrypted(document)}, bytes.Equal)
	for _, s := range versions[:min(len(versions), 1+maxValidated/(1+len(document)))] {
		compiled, err := s.json()
		if err != nil || s.writeRule() != "" {
			continue
		}
		if compiled.unchecked != "" {
			r.warn(fmt.Sprintf("subject %.200q: %s cannot be checked, and is ignored", to.Subject, compiled.unchecked),
				"validate such values in the service, or keep to RE2 patterns and $ref")
		}
		for _, spelling := range spellings {
			if err = compiled.validate(spelling); err == nil {
				return append(frame(s.ID, len(spelling)), spelling...), nil
			}
		}
		first = cmp.Or(first, err)
		if invalid, ok := errors.AsType[*catalog.ValidationError](err); ok && invalid.Rule == "payload" { // It is unreadable, or exceeds a limit.
			break
		}
	}
	return nil, first
}
