package sqlstore

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

const defaultListLimit = 50

// List implements event.Admin.
func (a *Admin) List(ctx context.Context, f event.Filter) ([]event.EventRow, error) {
	rows, err := a.events(ctx, f, false)
	return rows, during("list events", err)
}

// Newest is List in reverse order. f.After is the last row of the previous page.
func (a *Admin) Newest(ctx context.Context, f event.Filter) ([]event.EventRow, error) {
	reversed := *a
	reversed.descending = true
	return reversed.List(ctx, f)
}

// Get implements event.Admin.
func (a *Admin) Get(ctx context.Context, eventID string) (event.EventRow, bool, error) {
	rows, err := a.events(ctx, event.Filter{EventIDs: []string{eventID}, Limit: 1}, true)
	if len(rows) == 0 {
		return event.EventRow{}, false, during("read event", err)
	}
	return rows[0], true, nil
}

func during(action string, err error) error {
	if err == nil || diagnosis.As(err) != nil {
		return err
	}
	return fmt.Errorf("%s: %w", action, err)
}

func (a *Admin) micros(column string) string {
	if column == "" {
		return "NULL"
	}
	return a.Micros(column)
}

func (a *Admin) events(ctx context.Context, f event.Filter, withPayload bool) (rows []event.EventRow, err error) {
	if f.Limit <= 0 {
		f.Limit = defaultListLimit
	}
	err = a.walk(ctx, f, "TRUE", withPayload, func(row *event.EventRow) error {
		rows = append(rows, *row)
		return nil
	})
	return rows, err
}
