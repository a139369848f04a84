package table

import "context"

// lockViewer is a Driver that can see the table lock of Acquire without taking it.
type lockViewer interface {
	// LockedQuery returns a query that has a row while any relay holds the lock.
	LockedQuery() string
}

// Locked reports whether a relay holds the table's lock. One behind a pooler may work without it.
func (s *Store) Locked(ctx context.Context) (locked bool, err error) {
	if viewer, ok := s.db.(lockViewer); ok {
		_, locked, err = s.scalar(ctx, viewer.LockedQuery())
	}
	return locked, err
}
