package registry

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const maxReferences = 100

var errReferences = fmt.Errorf("has more than %d references", maxReferences)

// referenceError is the failure to fetch a referenced schema.
type referenceError struct {
	versionKey
	err error
}

func (e *referenceError) Error() string { return e.err.Error() }
func (e *referenceError) Unwrap() error { return e.err }

// contextOf returns the prefix that names a subject's registry context, such as ":.shop:", or "" if it has none.
func contextOf(subject string) string {
	if !strings.HasPrefix(subject, ":.") {
		return ""
	}
	name, _, _ := strings.Cut(subject[1:], ":")
	return ":" + name + ":"
}

// inContextOf gives a subject its parent's context, unless it names one itself.
func inContextOf(parent, subject string) string {
	if contextOf(subject) != "" {
		return subject
	}
	return contextOf(parent) + subject
}

// resolve adds the parent subject's references to s, each after the schemas that it refers to.
func (r *Registry) resolve(ctx context.Context, s *schema, parent string, wanted []sr.SchemaReference, asked *int) error {
	for _, ref := range wanted {
		if slices.ContainsFunc(s.referenced, func(found reference) bool { return found.name == ref.Name }) {
			continue
		}
		if *asked++; *asked > maxReferences {
			return errReferences
		}
		subject := inContextOf(parent, ref.Subject)
		target, err := r.client.SchemaByVersion(ctx, subject, ref.Version)
		if err != nil {
			return &referenceError{versionKey{subject, ref.Version}, err}
		}
		if err := r.resolve(ctx, s, inContextOf(subject, target.Subject), target.References, asked); err != nil {
			return err
		}
		s.referenced = append(s.referenced, reference{ref.Name, target.Schema.Schema})
	}
	return nil
}
