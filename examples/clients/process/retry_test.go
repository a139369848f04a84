package process

import (
	"context"
	"errors"
	"io"
	"log"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
)

func TestRetry_EachFailureHasItsTimeLimit(t *testing.T) {
	defer log.SetOutput(log.Writer())
	log.SetOutput(io.Discard)
	synctest.Test(t, func(t *testing.T) {
		p := &Processor{DeadLetter: func(context.Context, inbox.Record) error { return nil }}
		const never = time.Hour
		endsAfter := func(want time.Duration, eventType string, outage time.Duration, failure error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), never)
			defer cancel()
			began := time.Now()
			err := p.retry(ctx, event{eventType: eventType}, func(context.Context, event) error {
				if time.Since(began) < outage {
					return errUnavailable
				}
				return failure
			})
			require.Equal(t, want == never, err != nil)
			require.WithinRange(t, time.Now(), began.Add(want), began.Add(want+min(want, 5*time.Second)))
		}
		endsAfter(15*time.Minute, "A", 0, errUnknownType)
		endsAfter(0, "A", 0, errUnknownType)
		endsAfter(15*time.Minute, "B", 0, errUnknownType)
		endsAfter(20*time.Second, "C", 0, errPanic)
		endsAfter(80*time.Second, "C", time.Minute, errPanic)
		endsAfter(never, "C", 0, &pgconn.PgError{Code: "40P01"})
		endsAfter(0, "C", 0, ErrPermanent)
		p.DeadLetter = func(context.Context, inbox.Record) error { return errors.New("not authorized") }
		endsAfter(never, "C", 0, ErrPermanent)
		p.DeadLetter = nil
		endsAfter(never, "C", 0, ErrPermanent)
	})
}
