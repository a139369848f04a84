// Package refusal marks the errors with which an inbox refuses an event for good.
package refusal

import "errors"

type refusal struct{ reason string }

func (r *refusal) Error() string { return r.reason }

// New returns an error for which Is holds.
func New(reason string) error { return &refusal{reason} }

// Is reports whether an error is a refusal, or wraps one.
func Is(err error) bool { return errors.As(err, new(*refusal)) }
