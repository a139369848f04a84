package registry

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/sr"
)

const (
	uuidType   = `{"type":"string","logicalType":"uuid"}`
	digits     = "00112233445566778899aabbCCDDEEFF"
	hyphenated = "00112233-4455-6677-8899-aabbCCDDEEFF"
)

func recordOf(field string) string {
	return `{"type":"record","name":"R","fields":[{"name":"v","type":` + field + `}]}`
}

func TestAUUIDInAValueGetsItsHyphens(t *testing.T) {
	for _, c := range []struct{ schema, document, data string }{
		{uuidType, `"$"`, "$"},
		{`["null",` + uuidType + `]`, `"$"`, "\x02$"},
		{`["bytes",` + uuidType + `]`, `"$"`, "\x02$"},
		{`["null",` + uuidType + `]`, `{"string":"$"}`, "\x02$"},
		{`{"type":"array","items":` + uuidType + `}`, `["$","$"]`, "\x04$$\x00"},
		{`{"type":"map","values":` + uuidType + `}`, `{"k":"$"}`, "\x02\x02k$\x00"},
		{recordOf(`"string","logicalType":"uuid"`), `{"v":"$"}`, "$"},
		{recordOf(uuidType + `,"default":"$"`), `{}`, "$"},
		{recordOf(`{"type":"array","items":[` + uuidType + `,"int"]},"default":["$"]`), `{}`, "\x02\x00$\x00"},
	} {
		for _, written := range []string{digits, hyphenated} {
			r := newRig(t)
			frame := r.add("s", sr.Schema{Schema: strings.ReplaceAll(c.schema, "$", written)})
			document := strings.ReplaceAll(c.document, "$", written)
			value := func(uuid string) []byte {
				return []byte(frame + strings.ReplaceAll(c.data, "$", string(rune(2*len(uuid)))+uuid))
			}
			require.Equal(t, string(value(hyphenated)), r.event("", document), c.schema)
			require.Empty(t, r.warnings)
			to := Target{Subject: "s"}
			require.NoError(t, r.Compare(to, value(hyphenated), []byte(document)))
			require.NoError(t, r.Compare(to, value(written), []byte(document)), "as earlier releases wrote it")
			require.Error(t, r.Compare(to, value("f"+hyphenated[1:]), []byte(document)))
		}
	}
}

func TestOtherTextGetsNoHyphens(t *testing.T) {
	for _, c := range []struct{ schema, keyOf, document, data, warning string }{
		{`"string"`, "", `"` + digits + `"`, "\x40" + digits, ""},
		{uuidType, "t", `"` + digits + `"`, "\x40" + digits, "keys are UUIDs without hyphens"},
		{uuidType, "t", `"` + hyphenated + `"`, "\x48" + hyphenated, ""},
		{recordOf(uuidType + `,"default":""`), "", `{}`, "\x00", `the default of field "v" is not a UUID`},
	} {
		r := newRig(t)
		frame := r.add("s", sr.Schema{Schema: c.schema})
		require.Equal(t, frame+c.data, valueOrFailure(r.Encode(Target{Subject: "s", KeyOf: c.keyOf}, []byte(c.document))))
		require.Equal(t, c.warning == "", r.warnings == nil)
		require.Contains(t, strings.Join(r.warnings, ""), c.warning)
		require.NotContains(t, strings.Join(r.warnings, ""), digits)
	}
}
