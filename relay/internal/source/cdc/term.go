package cdc

import (
	"context"
	"errors"

	"github.com/postrider/postrider/relay/internal/event"
)

// ErrFenced means that a Term has ended. Its last commit may or may not have been applied.
var ErrFenced = errors.New("this relay is no longer the log reader")

// Term is one uninterrupted period as the only relay that may publish from the log. It is not safe for concurrent use.
type Term interface {
	// Checkpoint returns the last committed checkpoint, or nil if there is none.
	Checkpoint(ctx context.Context) ([]byte, error)
	// Commit publishes the records and the checkpoint atomically, and returns one result per record. If any result
	// has a Failure, or the error is a *event.Failure, nothing was committed.
	Commit(ctx context.Context, records []event.Record, checkpoint []byte) ([]event.Result, error)
	// NextWriteBytes limits the next commit on a slow cluster, given the size of the last.
	NextWriteBytes(last int64) int64
	// KeysUnblocked is called before keys are published again whose parked events another relay may have sent.
	KeysUnblocked()
}
