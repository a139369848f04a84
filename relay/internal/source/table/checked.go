package table

import (
	"context"
	"errors"

	"github.com/postrider/postrider/relay/internal/event"
)

// CheckFetches makes each Fetch of a store depend on check, which runs after the read, because only that shows which server the
// read has seen. Call it before the store is used.
func (s *Store) CheckFetches(check func(context.Context) error) { s.afterScan = check }

func (s *Store) checkedScan(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.plan.Scanner.Fetch(ctx, f)
	if err == nil {
		if err = s.RejectLargeObjects(ctx, got.Events...); err != nil {
			return event.Fetched{}, errors.Join(err, s.Rescan(ctx))
		}
	}
	if s.afterScan != nil {
		if refusal := s.afterScan(ctx); refusal != nil {
			return event.Fetched{}, errors.Join(refusal, s.Rescan(ctx)) // The scan has moved past the events.
		}
	}
	return got, err
}
