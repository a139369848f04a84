package postgres

import "fmt"

// LockedQuery serves table.Store.Locked.
func (s *tableDriver) LockedQuery() string {
	l := s.tableLock()
	return fmt.Sprintf("SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND objsubid = 2 AND database = '%d' AND classid = '%d' LIMIT 1", l.database, l.table)
}
