package event

import (
	"errors"
	"time"
)

// ErrSkipped is the cause when a claim leaves a due row as it is and the database does not say why.
var ErrSkipped = errors.New("the row is locked by another session, or a trigger or policy skipped its update")

// Unclaimed is a due row that a store could not claim.
type Unclaimed struct {
	Row, EventID string
	Err          error
	Since        time.Time
	// Confirmed is false while the cause may be no more than another relay's claim in progress.
	Confirmed bool
}
