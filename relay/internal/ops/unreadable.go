package ops

import (
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// IsUnreadableTable reports whether the database has answered, and err says that a table is missing, changed or off limits.
// Calling that an outage would send the operator to the wrong place.
func IsUnreadableTable(err error) bool {
	setup := diagnosis.As(err)
	return db.NoTable(err) || db.NoColumn(err) || db.Denied(err) || setup != nil && setup.Kind == diagnosis.NotFound
}
