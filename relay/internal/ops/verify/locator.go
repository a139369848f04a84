package verify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

// Locator is Finder for a table that may have reused its event ids: a record must also have its event's contents.
func Locator(cfg *store.Target) store.Locator {
	return func(ctx context.Context, events func(func(*event.EventRow) error) error) (found []store.Location, err error) {
		err = withChecker(ctx, cfg, func(c *Checker) error {
			found, err = c.locate(ctx, events)
			return err
		})
		return found, err
	}
}

// sought is an event and its place in the result.
type sought struct {
	*entry
	index     int
	notBefore int64 // the earliest timestamp that its record can have
}

func (c *Checker) locate(ctx context.Context, events func(func(*event.EventRow) error) error) (found []store.Location, _ error) {
	wanted := map[string]map[string][]sought{} // by topic and event id
	err := events(func(row *event.EventRow) error {
		found = append(found, store.Location{})
		e, built, err := c.expected(row)
		if diagnosis.As(err) != nil {
			return err
		} else if err != nil { // It cannot have been published as it is.
			return nil
		}
		t, err := c.topic(ctx, e.At.Topic)
		if err != nil {
			return err
		}
		if t.place(e, built.Key); wanted[t.Topic] == nil {
			wanted[t.Topic] = map[string][]sought{}
		}
		s := sought{e, len(found) - 1, e.Time - clockTolerance}
		if row.CreatedAt.Nanosecond() == 0 { // A column without a fraction may have rounded the time up.
			s.notBefore -= time.Second.Milliseconds()
		}
		wanted[t.Topic][row.ID] = append(wanted[t.Topic][row.ID], s)
		return nil
	})
	for name, byID := range wanted {
		if err == nil {
			err = c.locateIn(ctx, c.topics[name], byID, found)
		}
	}
	if err = errors.Join(err, c.registryErr); err != nil {
		return nil, err
	}
	return found, nil
}

// clockTolerance is how many milliseconds a relay's clock may be behind the database's. It is small, because a wider
// one could take an earlier event with the same id and contents for this one, and so lose it.
const clockTolerance = 100

func (c *Checker) locateIn(ctx context.Context, t *topic, wanted map[string][]sought, found []store.Location) error {
	earliest := time.Now().UnixMilli()
	for _, rows := range wanted {
		for _, row := range rows {
			earliest = min(earliest, row.notBefore)
		}
	}
	err := t.settle(ctx, c.admin, 90*time.Second)
	if err == nil {
		err = c.read(ctx, t, -1, earliest, func(record *entry) error {
			rows := wanted[record.ID]
			i := slices.IndexFunc(rows, func(row sought) bool {
				parts, _ := c.differences(row.entry, record)
				return record.Time >= row.notBefore && !slices.Contains(parts, "key") && !slices.Contains(parts, "value")
			})
			if i < 0 {
				for _, row := range rows {
					found[row.index].Differs = found[row.index].Differs || record.Time >= row.notBefore
				}
				return nil
			}
			found[rows[i].index].Receipt = &event.Receipt{Topic: t.Topic, Partition: record.At.Partition, Offset: record.At.Offset}
			found[rows[i].index].Earlier = record.Time < rows[i].Time
			if wanted[record.ID] = slices.Delete(rows, i, i+1); len(rows) == 1 {
				delete(wanted, record.ID)
			}
			if len(wanted) == 0 {
				return errStop
			}
			return nil
		})
	}
	if err != nil && !errors.Is(err, errStop) {
		return err
	}
	for _, rows := range wanted {
		for _, row := range rows {
			expired, err := t.expired(ctx, row.entry)
			if err != nil {
				return err
			}
			found[row.index].MayBeGone = expired || t.compacted
		}
	}
	return nil
}
