package infer

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContentTypeFollowsThePayloads(t *testing.T) {
	t.Parallel()
	const asJSON, asBytes, asText = "application/json", "application/octet-stream", "text/plain"
	long := strings.Repeat("é", sampleChars)
	for name, c := range map[string]struct {
		columns, rows, setting, want string
		warns                        bool
	}{
		"Avro":                  {"BLOB", "x'0000000007026f'", "", asBytes, true},
		"Avro in a text column": {"TEXT", "x'0000000007026f'; char(0, 2)", "", asBytes, true},
		"Protobuf":              {"BLOB", "x'0a026f31'", "", asBytes, true},
		"XML":                   {"TEXT", "'<order/>'", "", "application/xml", true},
		"plain text":            {"TEXT", "'order paid'", "", asText, true},
		"long text":             {"TEXT", "'[info] " + long + "'", "", asText, true},
		"mixed":                 {"TEXT", "'{}'; '{}'; '<order/>'", "", asBytes, true},
		"text in an envelope":   {"TEXT", `'{"headers":{},"value":"paid"}'`, "", asText, true},
		"empty binary column":   {"BLOB", "", "", asBytes, true},
		"empty XML column":      {"XML", "", "", "application/xml", true},
		"type in every row":     {"BLOB, content_type TEXT", "x'00', 'avro/binary'", "", asBytes, false},
		"type in the JSON rows": {"BLOB, content_type TEXT", "'{}', 'application/json'; x'00', NULL", "", asBytes, true},
		"header in the others":  {"BLOB, headers TEXT", `'{}', '{}'; x'00', '{"Content-Type":"a/b"}'`, "", asJSON, false},
		"JSON and tombstones":   {"BLOB", `x'7b7d'; '[1]'; '"a"'; NULL; ' '`, "", asJSON, false},
		"long JSON":             {"BLOB", `'{"a":"` + long + `"}'`, "", asJSON, false},
		"empty text column":     {"TEXT", "", "", asJSON, false},
		"given":                 {"BLOB", "x'00'", "record.content_type=avro/binary", "avro/binary", false},
		"converted to JSON":     {"TEXT", "'order paid'", "record.value.format=json", asJSON, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			table := "CREATE TABLE outbox (id INTEGER PRIMARY KEY AUTOINCREMENT, key TEXT, sent BOOL, payload " + c.columns + ");"
			for row := range strings.FieldsFuncSeq(c.rows, func(r rune) bool { return r == ';' }) {
				table += "INSERT INTO outbox VALUES (NULL, 'k', 0, " + row + ");"
			}
			result, err := fromSQL(t, "outbox", table, strings.Fields("topic=orders "+c.setting)...)
			require.NoError(t, err)
			require.Equal(t, c.want, load(t, result.YAML).Record.ContentType)
			require.Equal(t, c.warns, len(result.Warnings) > 0, result.Warnings)
			require.NotContains(t, result.YAML, "paid")
		})
	}
}

func TestContentTypeOfAPresetFollowsThePayloads(t *testing.T) {
	t.Parallel()
	result, err := fromSQL(t, "outbox", `CREATE TABLE outbox (id TEXT PRIMARY KEY, event_type TEXT, serialized_event TEXT,
		publication_date DATETIME, completion_date DATETIME);
		INSERT INTO outbox VALUES ('a', 'T', '<order/>', `+someTime+`, NULL)`, "topic=orders")
	require.NoError(t, err)
	cfg := load(t, result.YAML)
	require.Equal(t, []string{"spring-modulith", "application/xml"}, []string{cfg.Outbox.Preset, cfg.Record.ContentType})
}
