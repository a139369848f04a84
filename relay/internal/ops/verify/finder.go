package verify

import (
	"context"
	"errors"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

// Finder looks for events in the topics that the configuration routes them to.
func Finder(cfg *store.Target) store.Finder {
	return func(ctx context.Context, events func(func(*event.EventRow) error) error) (found map[string]bool, err error) {
		err = withChecker(ctx, cfg, func(c *Checker) error {
			found, err = c.recorded(ctx, events)
			return err
		})
		return found, err
	}
}

func withChecker(ctx context.Context, cfg *store.Target, use func(*Checker) error) error {
	return With(ctx, cfg, func(c *Checker) error {
		if err := c.identifiable(); err != nil {
			return err
		}
		return use(c)
	})
}

func (c *Checker) recorded(ctx context.Context, events func(func(*event.EventRow) error) error) (map[string]bool, error) {
	wanted, earliest := map[string]map[string]bool{}, map[string]int64{} // by topic
	err := events(func(row *event.EventRow) error {
		if e, _, err := c.expected(row); diagnosis.As(err) != nil {
			return err
		} else if err == nil { // any other would have been parked
			if name := e.At.Topic; wanted[name] == nil {
				wanted[name], earliest[name] = map[string]bool{}, e.Time
			}
			wanted[e.At.Topic][row.ID], earliest[e.At.Topic] = true, min(earliest[e.At.Topic], e.Time)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	found := map[string]bool{}
	for name, ids := range wanted {
		t, err := c.topic(ctx, name)
		if err == nil {
			err = t.settle(ctx, c.admin, 90*time.Second)
		}
		if err == nil {
			err = c.read(ctx, t, -1, earliest[name]-zoneSkew, func(record *entry) error {
				if ids[record.ID] {
					found[record.ID] = true
				}
				if delete(ids, record.ID); len(ids) == 0 {
					return errStop
				}
				return nil
			})
		}
		if err != nil && !errors.Is(err, errStop) {
			return nil, err
		}
	}
	return found, nil
}
