package failure

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
)

// Public marks an error of this library that comes out of a handler, and is known to quote no payload.
func Public(err error) error { return publicError{err} }

type publicError struct{ error }

func (e publicError) Unwrap() error { return e.error }

// Conceal is Reduce for an event of which a field was decrypted. Any text of the handler's could quote that field, so only
// the error's type stays, or the code of a database's error, or the place of a panic.
func Conceal(err error) error {
	if err == nil {
		return nil
	}
	if public := new(publicError); errors.As(err, public) {
		return &reduced{Reduce(*public).Error(), err}
	} else if setup := new(SetupError); errors.As(err, &setup) {
		return &reduced{setup.Reason, err}
	}
	var text string
	if c := new(Classified); errors.As(err, &c) && c.PanicType != "" {
		text = "handler panicked with a " + c.PanicType + " at " + c.PanicPlace
	}
	eachError(err, func(e error) { text = cmp.Or(text, summary(e)) })
	text = cmp.Or(text, typeOf(err))
	for _, cause := range []error{ErrHandlerTimeout, ErrSilent, context.DeadlineExceeded} {
		if errors.Is(err, cause) {
			text = cause.Error() + ": " + text
			break
		}
	}
	return &reduced{text + " (its text is withheld, because the event has decrypted fields)", err}
}

// Source returns the type of an error, unless that is one of those which hold only a text. Only a panic has a place.
func Source(err error) (class, place string) {
	if c := new(Classified); errors.As(err, &c) && c.PanicType != "" {
		return c.PanicType, path.Base(c.PanicPlace)
	}
	if err == nil || isWrapper(typeOf(err)) {
		return "", ""
	}
	return typeOf(err), ""
}

func isWrapper(name string) bool {
	return strings.HasPrefix(name, "*fmt.") || strings.HasPrefix(name, "*errors.") || strings.HasPrefix(strings.TrimPrefix(name, "*"), "failure.")
}

// typeOf names the first type in an error's chain that is more than a wrapper.
func typeOf(err error) string {
	name, inner := fmt.Sprintf("%T", err), errors.Unwrap(err)
	if joined, ok := err.(interface{ Unwrap() []error }); ok && len(joined.Unwrap()) > 0 {
		inner = joined.Unwrap()[len(joined.Unwrap())-1]
	}
	if inner != nil && isWrapper(name) {
		return typeOf(inner)
	}
	return name
}
