package mapping

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

var (
	unsentRow = map[string]string{"id": "7", "uid": "u7", "flag": "false", "bit": "0", "state": "NEW", "sent": "0", "changed": "1", "token": "t7", "doc": `{"id":"d7"}`}
	sentRow   = map[string]string{"id": "7", "uid": "u7", "flag": "true", "bit": "1", "state": "SENT", "sent": "1740816000", "changed": "2", "token": "", "doc": `{"id":"d7"}`}
)

func resolveIDs(t event.Table) (*Mapping, error) {
	t.Columns.Payload = "doc"
	return Resolve(t, CatalogOf("t", slices.Sorted(maps.Keys(unsentRow))))
}

func idOf(m *Mapping, row map[string]string) string {
	var values [][]byte
	for _, column := range m.Inputs {
		values = append(values, []byte(row[column]))
	}
	return m.EventID(values)
}

func TestEventIDSurvivesMarking(t *testing.T) {
	for name, c := range map[string]struct {
		table event.Table
		want  string
	}{
		"flag in the row id":     {event.Table{Columns: event.Columns{ID: "id, flag", Status: "flag"}, States: event.States{New: "0"}}, "7:false"},
		"number in the event id": {event.Table{Columns: event.Columns{ID: "id", EventID: "bit, id", Status: "bit"}, States: event.States{New: "false"}}, "0:7"},
		"status in the row id":   {event.Table{Columns: event.Columns{ID: "id, state", Status: "state"}, States: event.States{New: "NEW"}}, "7:NEW"},
		"sent time":              {event.Table{Columns: event.Columns{ID: "id, sent", SentAt: "sent"}}, "7"},
		"separate event id":      {event.Table{Columns: event.Columns{ID: "id, state", EventID: "uid", Status: "state"}, States: event.States{New: "NEW, RETRY"}}, "u7"},
	} {
		m, err := resolveIDs(c.table)
		require.NoError(t, err, name)
		require.Equal(t, []string{c.want, c.want}, []string{idOf(m, unsentRow), idOf(m, sentRow)}, name)
	}
}

func TestEventIDThatMarkingChangesIsRefused(t *testing.T) {
	for column, table := range map[string]event.Table{
		"state":   {Columns: event.Columns{ID: "id, state", Status: "state"}, States: event.States{New: "NEW, RETRY"}},
		"flag":    {Columns: event.Columns{ID: "id", EventID: "flag", Status: "flag"}, States: event.States{New: "false"}},
		"sent":    {Columns: event.Columns{ID: "id, sent", Status: "flag", SentAt: "sent"}, States: event.States{New: "false"}},
		"changed": {Columns: event.Columns{ID: "id", EventID: "uid, changed", SentAt: "sent", UpdatedAt: "changed"}},
		"token":   {Columns: event.Columns{ID: "id", EventID: "coalesce(token, uid)", SentAt: "sent"}, OnSent: event.ColumnValues{"token": {nil}}},
	} {
		_, err := resolveIDs(table)
		require.ErrorContains(t, err, `column "`+column+`"`)
		require.ErrorContains(t, err, "set outbox.columns.event_id")

		table.AfterSend = "leave"
		_, err = resolveIDs(table)
		require.NoError(t, err, "nothing is marked")
	}
}

func TestEventIDMayComeFromADocumentThatMarkingClears(t *testing.T) {
	_, err := Resolve(event.Table{Columns: event.Columns{ID: "id", EventID: "doc$.id", Payload: "doc$.data", SentAt: "sent"}, OnSent: event.ColumnValues{"doc": {nil}}},
		CatalogOf("t", []string{"id", "doc", "sent"}))
	require.NoError(t, err)
}

func TestEventIDThatRetriesChangeIsReported(t *testing.T) {
	m, err := resolveIDs(event.Table{Columns: event.Columns{ID: "uid, changed", SentAt: "sent", NextRetryAt: "changed"}})
	require.NoError(t, err)
	require.Contains(t, strings.Join(m.IDWarnings(), "\n"), `column "changed"`)
}
