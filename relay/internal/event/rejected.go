package event

import "errors"

// Causes of a rejection for which the database raises no error of its own.
var (
	ErrLocked   = errors.New("the row is locked by another session")
	ErrNoEffect = errors.New("the mark had no effect; check the table's triggers and row security policies")
)

// RejectedError is an error of Store.Settle that other rows need not share.
type RejectedError struct {
	Err error
	// Rows are the ids of the rejected rows. It is empty when the database does not say which they are.
	Rows []string
	// RestWritten means that the other outcomes were committed, apart from those that Settle returns as lost.
	RestWritten bool
	// Denied means that this account lacks a privilege.
	Denied bool
}

func (e *RejectedError) Error() string { return e.Err.Error() }

func (e *RejectedError) Unwrap() error { return e.Err }

// AsRejected returns the RejectedError in err's chain, or nil.
func AsRejected(err error) *RejectedError {
	var rejected *RejectedError
	if errors.As(err, &rejected) {
		return rejected
	}
	return nil
}
