package table

import (
	"cmp"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// idsPerStatement keeps a list within the memory limit of MySQL's range optimizer.
const idsPerStatement = 4000

// rowsPerStatement is how many rows the relay reads or marks at once.
func (s *Store) rowsPerStatement() int {
	if len(s.m.ID) > 1 {
		return cmp.Or(s.sql.Traits().CompositeIDs, idsPerStatement)
	}
	return idsPerStatement
}

func (s *Store) key() []db.Ref {
	key := make([]db.Ref, len(s.m.ID))
	for i, column := range s.m.ID {
		key[i] = s.ref(column)
	}
	return key
}

// rowID is the expression for a row's event.RowID.
func (s *Store) rowID() string { return s.sql.RowID(s.key()) }

func (s *Store) rowsIn(rows []event.RowID) string { return s.sql.RowsIn(s.key(), rows) }

// tag is an expression that tells apart two events that had the same row id, as after TRUNCATE.
func (s *Store) tag() string {
	if s.tagColumn == "" {
		return "''"
	}
	return s.sql.Tag(s.ref(s.tagColumn))
}

// digest is the expression for event.Event.Tag, or "" if ids do not come back without the event id changing.
func (s *Store) digest() string {
	if s.separateEventID() || s.tagColumn == "" {
		return ""
	}
	columns := s.key()
	if s.tagColumn == s.m.Columns.CreatedAt {
		columns = append(columns, s.ref(s.tagColumn))
	}
	for _, i := range s.m.InputsOf(mapping.MessageKey, mapping.AggregateID, mapping.EventType, mapping.Payload) {
		if name := s.m.Inputs[i]; !s.column(name).AutoUpdate && !slices.Contains(sqlstore.Written(&s.m.Columns), name) {
			columns = append(columns, s.ref(name))
		}
	}
	return s.sql.Digest(columns)
}

// asRead is the condition that rows still hold the events of the outcomes.
func (s *Store) asRead(outs []event.Outcome) string {
	if s.digest() == "" || slices.ContainsFunc(outs, func(o event.Outcome) bool { return !db.IsInteger(o.Tag) }) {
		return "TRUE"
	}
	return s.digest() + " IN (" + db.Join(outs, ",", func(o event.Outcome) string { return o.Tag }) + ")"
}
