package connect

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/linkedin/goavro/v2"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

func TestExpandWritesWhatTheEventRouterDoes(t *testing.T) {
	for payload, want := range map[string]string{
		`{"a":null,"b":[],"c":1.50,"d":1e7,"e":{},"f":0.0001,"g":"\u00e9\/\u001f🚀"}`: `{"c":1.5,"d":1.0E7,"e":{},"f":1.0E-4,"g":"é/\u001F\uD83D\uDE80"}`,
		`{"a":[{"x":1},{"y":{"p":1}},{"y":{"q":2}}]}`:                                `{"a":[{"x":1,"y":null},{"x":null,"y":{"p":1,"q":null}},{"x":null,"y":{"p":null,"q":2}}]}`,
		`{"a":1,"b":2,"a":3} x`: `{"a":3,"b":2}`,
		`{"a":[1,2.5]}`:         `"{\"a\":[1,2.5]}"`,
		` {}`:                   `" {}"`,
	} {
		d, err := Expand(Text([]byte(payload)), "payload", false)
		require.NoError(t, err)
		require.Equal(t, want, string(d.JSON(0)))
	}
}

func TestExpandRejectsWhatWouldStopAConnector(t *testing.T) {
	var wide strings.Builder
	for i := range 200 {
		fmt.Fprintf(&wide, `{"f%d":1},`, i)
	}
	for payload, want := range map[string]string{
		`[1]`: "is an array", `{"a":[{"n":1},{"n":2.5}]}`: `different types in field "n"`, `{"n":99999999999999999999}`: `64 bits in field "n"`,
		`{"a":[` + wide.String() + `{}]}`: "expands to more than",
	} {
		_, err := Expand(Text([]byte(payload)), "payload", false)
		require.ErrorContains(t, err, want)
	}
}

func TestColumnsAreTypedAsInDebezium(t *testing.T) {
	for _, c := range []struct {
		def                db.Column
		text, header, json string
	}{
		{db.Column{Type: "numeric", FullType: "numeric(5,2)"}, "-1.50", "-1.50", `"/2o="`},
		{db.Column{Type: "date"}, "2024-01-02", "19724", "19724"},
		{db.Column{Type: "timestamp"}, "2024-01-02 03:04:05.678", "1704164645678000", "1704164645678000"},
		{db.Column{Type: "timestamptz"}, "2024-01-02 08:34:05.678+05:30", "2024-01-02T03:04:05.678000Z", `"2024-01-02T03:04:05.678000Z"`},
		{db.Column{Type: "bytea"}, "\x01\xff", "Af8=", `"Af8="`},
		{db.Column{Type: "bpchar", MaxChars: 4}, "é", "é   ", `"é   "`},
	} {
		d, err := NewColumn(outbox.Postgres, c.def, Modes{}).Read([]byte(c.text))
		require.NoError(t, err)
		require.Equal(t, []string{c.header, c.json}, []string{string(d.Header()), string(d.JSON(0))})
	}
	d, err := NewColumn(outbox.Postgres, db.Column{Type: "varchar", Nullable: true, Default: "'z'::character varying"}, Modes{}).Read(nil)
	require.NoError(t, err)
	require.Equal(t, `{"schema":{"type":"string","optional":true,"default":"z"},"payload":"z"}`, string(d.JSONWithSchema(0)))
}

func FuzzExpand(f *testing.F) {
	f.Add(`{"a":[{"x":1},{"y":[[1.5],[]]}],"b":{"c":"\ud83d\n"},"d":true}`, true)
	f.Add(`{"a":1e400} [`, false)
	f.Fuzz(func(t *testing.T, payload string, keepNulls bool) {
		require.Equal(t, json.Valid([]byte(payload)), json.Valid([]byte(respellMySQL([]byte(payload)))))
		d, err := Expand(Text([]byte(payload)), "payload", keepNulls)
		if err != nil {
			return
		}
		require.True(t, json.Valid(d.JSONWithSchema(0)))
		require.NotNil(t, d.Plain())
		if codec, err := goavro.NewCodec(string(d.AvroSchema())); err == nil { // not every name is valid in Avro
			_, rest, err := codec.NativeFromBinary(d.AppendAvro(nil))
			require.NoError(t, err)
			require.Empty(t, rest)
		}
	})
}
