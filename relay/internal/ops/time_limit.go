package ops

import "time"

// MinTimeLimit is zero except in tests, which raise it at startup so that a stalled machine cannot fail a request.
var MinTimeLimit time.Duration

// TimeLimit returns the timeout for a query that a user is waiting for.
func TimeLimit(usual time.Duration) time.Duration { return max(usual, MinTimeLimit) }
