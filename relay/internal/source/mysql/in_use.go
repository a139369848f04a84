package mysql

import backend "github.com/postrider/postrider/relay/internal/source/db"

// LockedQuery serves table.Store.Locked.
func (s *tableDriver) LockedQuery() string {
	l := s.tableLock()
	names := []string{l.single()}
	for i := range maxPeers {
		names = append(names, l.numbered("rows", i), l.numbered("lanes", i))
	}
	return "SELECT 1 FROM DUAL WHERE " + backend.Join(names, " OR ", func(name string) string { return "IS_USED_LOCK(" + quote(name) + ")" })
}
