package format

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// convertRow encodes a row of a table in Debezium's layout whose columns are all text, with one more named extra.
func convertRow(t *testing.T, settings string, row map[string]string) (event.Record, *event.Failure) {
	t.Helper()
	l, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader("outbox: {preset: debezium}\n" + settings)})
	require.NoError(t, err)
	names, catalog := []string{"id", "aggregatetype", "aggregateid", "type", "payload", "extra"}, db.Catalog{Engine: outbox.Postgres}
	for _, name := range names {
		catalog.Columns = append(catalog.Columns, db.Column{Name: name, Type: "text", Nullable: true})
	}
	m, err := mapping.Resolve(l.Table(), mapping.CatalogOf("t", names))
	require.NoError(t, err)
	values := make([][]byte, len(m.Inputs))
	for i, name := range m.Inputs {
		if text, ok := row[name]; ok {
			values[i] = []byte(text)
		}
	}
	var e event.Event
	m.Fill(&e, values)
	encoder, err := Load(&l.Config)
	require.NoError(t, err)
	c, err := converterFor(&l.Config, catalog, registry.Options{DryRun: true})
	require.NoError(t, err)
	encoder.Convert = c.convert
	return encoder.Encode(&e, record.Destination{Topic: "t", Key: e.Key})
}

func TestFieldRulesApplyBeforeConversion(t *testing.T) {
	record, failure := convertRow(t, "record: {value: {format: json, payload: expand, fields: [{name: x, column: extra}]}}\nprotect: {rules: [{event_type: A, drop: [pin]}]}",
		map[string]string{"id": "1", "type": "A", "payload": `{"pin": 1234, "n": 1.50}`})
	require.Nil(t, failure)
	require.Equal(t, []string{`{"payload":{"n":1.5},"x":null}`}, []string{string(record.Value)})
	require.Equal(t, []event.Header{{Name: "id", Value: []byte("1")}}, record.Headers)
}

func TestTraceContextComesFromAColumn(t *testing.T) {
	const parent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
	record, failure := convertRow(t, "record: {trace_context: extra}",
		map[string]string{"id": "1", "extra": "#Tue Jan 02 03:04:05 UTC 2024\ntraceparent=" + parent + "\ntracestate=a\\=b\n"})
	require.Nil(t, failure)
	require.Equal(t, []event.Header{{Name: "traceparent", Value: []byte(parent)}, {Name: "tracestate", Value: []byte("a=b")}, {Name: "id", Value: []byte("1")}}, record.Headers)
}

func TestAColumnThatDoesNotConvertIsNamedWithoutItsValue(t *testing.T) {
	for _, setting := range []string{"partition", "timestamp"} {
		_, failure := convertRow(t, "record: {"+setting+": extra}", map[string]string{"id": "1", "extra": "secret"})
		require.Equal(t, event.ClassPermanent, failure.Class)
		require.Contains(t, failure.Text, `column "extra"`)
		require.NotContains(t, failure.Text, "secret")
	}
}

func TestTextThatAFormatWouldAlterIsRejected(t *testing.T) {
	for settings, row := range map[string]map[string]string{
		"value: {format: json}":                                     {"payload": "caf\xe9"},
		"value: {format: json, payload: expand}":                    {"payload": "{\"a\":\"caf\xe9\"}"},
		"value: {format: json-with-schema, payload: expand}":        {"payload": `{"a":"\ud83d"}`},
		"value: {format: json, fields: [{name: x, column: extra}]}": {"extra": "caf\xe9"},
		"key: {format: json}":                                       {"aggregateid": "caf\xe9"},
		"headers: {format: json, add: [{name: x, column: extra}]}":  {"extra": "caf\xe9"},
	} {
		row["id"] = "1"
		_, failure := convertRow(t, "record: {"+settings+"}", row)
		require.NotNil(t, failure, settings)
		require.Contains(t, failure.Text, "UTF-8")
	}
}

func TestExpandingIsBounded(t *testing.T) {
	expand := func(items int) *event.Failure {
		_, failure := convertRow(t, "record: {value: {format: json, payload: expand}}",
			map[string]string{"id": "1", "payload": `{"a":[{}` + strings.Repeat(",{}", items) + "]}"})
		return failure
	}
	require.Nil(t, expand(200_000))
	require.ErrorContains(t, expand(300_000), "more than 1000000 values")
}
