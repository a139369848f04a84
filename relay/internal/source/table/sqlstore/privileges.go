package sqlstore

import (
	"context"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Needs adds the GRANT to the error of a change that was denied. Operators' commands write more than relays do, so
// opening the table has not checked it.
func (a *Admin) Needs(ctx context.Context, err error, privilege string) error {
	if !db.Denied(err) {
		return err
	}
	return diagnosis.Permission.New("table "+a.Name, "cannot be changed: "+err.Error()).Wrap(err).
		SQL(db.Grant(ctx, a.DB(), a.Query, privilege, a.Name))
}

// Updating is the privilege to update those of the columns that are mapped, or else the columns that marks write.
func (a *Admin) Updating(columns ...string) string {
	if columns = slices.DeleteFunc(slices.Clone(columns), func(c string) bool { return c == "" }); len(columns) == 0 {
		columns = Written(&a.Columns)
	}
	return "UPDATE (" + db.Join(columns, ", ", a.Quote) + ")"
}
