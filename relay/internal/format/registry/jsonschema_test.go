package registry

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJSONSchemaReferencesResolveUnderAnyName(t *testing.T) {
	const money = `{%s"definitions":{"cents":{"$ref":"Cents"}},"properties":{"cents":{"$ref":"#/definitions/cents"}}}`
	for _, name := range []string{"money.json", "./money.json", "../a/money.json", "/money", "Money", "com.acme.Money", "record.json",
		"https://example.com/money.json", "urn:acme:money", "a b%", ".hidden", "钱"} {
		for _, ids := range [][2]string{{}, {`"$id":"https://example.org/a/order",`, `"$id":"urn:other",`}, {`"$id":"urn:order",`, `"$schema":"http://json-schema.org/draft-04/schema#",`}} {
			s, err := compileJSONSchema(fmt.Sprintf(`{%s"properties":{"default":{"$ref":%q},"b":{"$ref":"%[2]s#/definitions/cents"}}}`, ids[0], name),
				[]reference{{"Cents", `{"type":"integer"}`}, {name, fmt.Sprintf(money, ids[1])}})
			require.NoError(t, err, name)
			require.NoError(t, s.validate([]byte(`{"default":{"cents":1},"b":1}`)))
			require.ErrorContains(t, s.validate([]byte(`{"default":{"cents":"1"}}`)), "$.default.cents")
			require.ErrorContains(t, s.validate([]byte(`{"b":"1"}`)), "$.b")
		}
	}
	_, err := compileJSONSchema(`{"$ref":"Money"}`, nil)
	require.EqualError(t, err, `"Money" is not among its registered references`)
}

func TestJSONSchemaChecksWhatItCanAndRejectsNothingValid(t *testing.T) {
	for _, c := range []struct{ schema, valid, invalid string }{
		{`{"items":[{"type":"string"}],"additionalItems":false}`, `["a"]`, `["a",1]`},
		{`{"minimum":1,"exclusiveMinimum":true}`, `2`, `1`},
		{`{"items":{"$ref":"#n"},"$defs":{"n":{"$anchor":"n","type":"integer"}}}`, `[1]`, `["a"]`},
		{`{"pattern":"^\\u00e9$"}`, `"é"`, `"e"`},
		{`{"type":"string","pattern":"^(?!x)"}`, `"a"`, `1`},
		{`{"type":"string","not":{"$ref":"#/definitions/x"},"definitions":{"x":{"pattern":"^(?=x)"}}}`, `"a"`, `1`},
		{`{"oneOf":[{"type":"string","pattern":"^(?!x)"},{"type":"string","pattern":"^(?=x)"}]}`, `"a"`, `1`},
		{`{"maxLength":1,"if":{"pattern":"(a)\\1"},"then":false}`, `"a"`, `"ab"`},
		{`{"required":["a"],"patternProperties":{"^(?!x)":{}},"additionalProperties":false}`, `{"a":1}`, `{}`},
		{`{"const":{"pattern":"(?!"}}`, `{"pattern":"(?!"}`, `{}`},
	} {
		s, err := compileJSONSchema(c.schema, nil)
		require.NoError(t, err, c.schema)
		require.NoError(t, s.validate([]byte(c.valid)), c.schema)
		require.Error(t, s.validate([]byte(c.invalid)), c.schema)
	}
}
