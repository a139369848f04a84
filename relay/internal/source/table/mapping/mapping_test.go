package mapping

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// eventOf maps one row, in which "NULL" is NULL. It returns nil if the row is not to be published.
func eventOf(table event.Table, row map[string]string) (*event.Event, error) {
	l, err := ResolveLog(table, CatalogOf("t", slices.Sorted(maps.Keys(row))))
	if err != nil {
		return nil, err
	}
	values := make([][]byte, len(l.Read))
	for i, column := range l.Read {
		if row[column] != Null {
			values[i] = []byte(row[column])
		}
	}
	if e := new(event.Event); l.Event(e, values) {
		return e, nil
	}
	return nil, nil
}

var (
	sampleRow = map[string]string{"id": "7", "nothing": Null, "url": "amqp://host/a/orders/?x=1/2", "broken": `{"secret`,
		"doc": `{"s":"a\u003ab", "n":1.0, "o":{ "x":1 }, "null":null, "empty":"", "b64":"aGk="}`}
	sampleSources = map[string]struct{ key, payload string }{
		"doc$.s": {"a:b", `"a\u003ab"`}, "text(doc$.s)": {"a:b", "a:b"}, `"DOC"$.n`: {"1.0", "1.0"},
		"doc$.o": {`{ "x":1 }`, `{ "x":1 }`}, "doc$.null": {Null, Null}, "nothing$.a": {Null, Null}, "text(doc$.empty)": {"", ""},
		"=a, b": {"a, b", "a, b"}, "last_segment(url)": {"orders", "orders"}, "base64(doc$.b64)": {"hi", "hi"},
		"COALESCE( gone?, doc$.x, nothing, gone|id )": {"7", "7"}, "coalesce(doc$.empty, =k)": {"k", `""`},
		"id, doc$.s": {`7:a\:b`, `7:a\:b`},
	}
)

func TestSources(t *testing.T) {
	for source, want := range sampleSources {
		e, err := eventOf(event.Table{EventIDPrefix: "p-", Columns: event.Columns{ID: "id", MessageKey: source, Payload: source}}, sampleRow)
		require.NoError(t, err, source)
		require.NoError(t, e.Malformed, source)
		key, payload := Null, Null
		if e.Key != nil {
			key = *e.Key
		}
		if e.Payload != nil {
			payload = string(e.Payload)
		}
		require.Equal(t, []string{"p-7", want.key, want.payload}, []string{e.ID, key, payload}, source)
	}
}

func TestUnreadableFieldKeepsTheEvent(t *testing.T) {
	for reason, c := range map[string]event.Columns{
		"payload: the JSON path matches nothing": {Payload: "doc$.typo"},
		"payload: column broken is not valid":    {Payload: "broken$.a"},
		"payload: illegal base64":                {Payload: "base64(doc$.s)"},
		"event_id: is missing":                   {Payload: "doc", EventID: "doc$.empty"},
		"headers: not a JSON object":             {Payload: "doc", Headers: "doc$.n"},
	} {
		c.ID, c.MessageKey = "id", "id"
		e, err := eventOf(event.Table{Columns: c}, sampleRow)
		require.NoError(t, err)
		require.ErrorContains(t, e.Malformed, reason)
		require.NotContains(t, e.Malformed.Error(), "secret")
		require.Equal(t, "7", *e.Key)
		require.Contains(t, []string{sampleRow["doc"], sampleRow["broken"]}, string(e.Payload))
	}
}

func TestCAPWithCamelCaseNullHeaderAndNoKey(t *testing.T) {
	p := Presets["cap"]
	e, err := eventOf(event.Table{Columns: p.Columns, States: p.States}, map[string]string{"Id": "9", "Name": "n", "Added": "",
		"StatusName": "Failed", "Content": `{"headers":{"cap-callback-name":null,"x":"null"},"value":"hello"}`})
	require.NoError(t, err)
	require.Equal(t, &event.Event{Row: "9", State: event.StateNew, ID: "9", Type: "n", Topic: "n", Key: new("9"), Payload: []byte(`"hello"`),
		Headers: []event.Header{{Name: "cap-callback-name"}, {Name: "x", Value: []byte("null")}}}, e)
}

func TestLogSkipsSentAndExcludedRows(t *testing.T) {
	table := event.Table{Columns: event.Columns{ID: "tenant, done", Payload: "tenant", Status: "done", EventID: "tenant"},
		States: event.States{New: "false, NULL", Sent: "true"}, Where: event.ColumnValues{"tenant": {new("eu"), nil}}}
	for row, want := range map[[2]string]bool{{"eu", "0"}: true, {Null, Null}: true, {"eu", "1"}: false, {"EU", "false"}: false} {
		e, err := eventOf(table, map[string]string{"tenant": row[0], "done": row[1]})
		require.NoError(t, err)
		require.Equal(t, want, e != nil, row)
		require.True(t, e == nil || e.Malformed == nil, row)
	}
}

func TestResolveNamesEveryMissingColumn(t *testing.T) {
	_, err := eventOf(event.Table{Columns: event.Columns{ID: "id, a", Payload: "b$.x"}, OrderBy: "c", Where: event.ColumnValues{"d": {new("1")}}}, sampleRow)
	require.ErrorContains(t, err, `"a" for id, "b" for payload, "c" for order_by, "d" for where`)

	_, err = Resolve(event.Table{Columns: Presets["postrider"].Columns}, CatalogOf("t", strings.Fields("Id Name Content Added ExpiresAt StatusName")))
	require.ErrorContains(t, err, "set outbox.preset: cap")
}

func TestParseTime(t *testing.T) {
	for _, text := range []string{"1740816000", "1740816000000", "1740816000000000", "1740816000000000000", "2025-03-01T09:00:00+01:00"} {
		at, local := ParseTime(text)
		require.Equal(t, time.Date(2025, 3, 1, 8, 0, 0, 0, time.UTC), at, text)
		require.False(t, local, text)
	}
	require.True(t, EpochTime("0").IsZero())
}

func FuzzSource(f *testing.F) {
	for source := range sampleSources {
		f.Add(source, sampleRow["doc"])
	}
	f.Fuzz(func(t *testing.T, source, document string) {
		row := maps.Clone(sampleRow)
		row["doc"] = document
		e, err := eventOf(event.Table{Columns: event.Columns{ID: "id", MessageKey: source, Payload: source, Headers: source}}, row)
		if err != nil {
			require.NotNil(t, diagnosis.As(err))
		} else {
			require.Equal(t, "7", e.ID)
		}
	})
}
