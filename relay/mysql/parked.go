package mysql

import (
	"slices"

	"github.com/postrider/postrider/relay"
)

// park remembers what a table without a status column cannot say. A row that is lost may be another event's.
func (s *Store) park(outs []relay.Outcome, lost []relay.RowID) {
	l := s.layout()
	if l.cols.Status != "" {
		return
	}
	for i := range outs {
		if o := &outs[i]; o.State == relay.StateSent || !slices.Contains(lost, o.Row) {
			n, _ := l.rowNumber(o.Row)
			s.parked.Record(n, o, l.cols.NextRetryAt != "")
		}
	}
}
