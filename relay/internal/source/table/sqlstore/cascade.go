package sqlstore

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/inbox/cascade"
	"github.com/postrider/postrider/outbox"
)

// CheckCascade fails if deleting rows of the table would delete other rows, unless the user allows that.
// Whatever deletes outbox rows calls it first.
func (a *Admin) CheckCascade(ctx context.Context) error {
	if a.AllowCascade {
		return nil
	}
	return RefuseCascade(ctx, func(ctx context.Context, query string, args ...any) (values []string, err error) {
		rows, err := a.Query(ctx, query, args...)
		for _, r := range rows {
			values = append(values, r[len(r)-1].String)
		}
		return values, err
	}, outbox.Dialect(a.Engine), a.Name)
}

// RefuseCascade fails if deleting rows of an outbox table would delete other rows.
func RefuseCascade(ctx context.Context, query cascade.Query, d outbox.Dialect, table string) error {
	found, err := cascade.Find(ctx, query, d, table)
	if found == "" {
		return err
	}
	return diagnosis.Conflict.New("table "+table, "deleting its rows would also delete rows of "+found).
		Say("to keep all rows, use neither retention nor relay.after_send: delete\n" +
			"to keep the referencing rows, declare the foreign key ON DELETE SET NULL\n" +
			"if those rows should be deleted with their events, set outbox.cascade: allow")
}

// HiddenCascades returns a warning if the user lacks the privileges to see what CheckCascade looks for.
func (a *Admin) HiddenCascades(ctx context.Context) diagnosis.Text {
	if a.AllowCascade {
		return nil
	}
	return a.DB().HiddenCascades(ctx, a.Query, a.Name, a.User)
}
