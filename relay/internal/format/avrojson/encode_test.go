package avrojson

import (
	"encoding/hex"
	"fmt"
	"strings"
	"testing"

	"github.com/linkedin/goavro/v2"
	"github.com/stretchr/testify/require"
)

// record builds a schema from fields written as name:type.
func record(name string, fields ...string) string {
	var definitions []string
	for _, f := range fields {
		name, definition, _ := strings.Cut(f, ":")
		definitions = append(definitions, fmt.Sprintf(`{"name":%q,"type":%s}`, name, definition))
	}
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, strings.Join(definitions, ","))
}

func union(branches ...string) string { return "[" + strings.Join(branches, ",") + "]" }
func array(items string) string       { return `{"type":"array","items":` + items + "}" }
func mapOf(values string) string      { return `{"type":"map","values":` + values + "}" }
func logical(kind, name string) string {
	return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, name)
}

const (
	optional = `["null","string"],"default":null`
	money    = `{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}`
	state    = `{"type":"enum","name":"shop.State","symbols":["A","B"],"default":"A"}`
)

var (
	orders   = union(record("shop.OrderCreated", `id:"string"`), record("shop.OrderPaid", `id:"string"`), record("shop.OrderCancelled", `id:"string"`, `reason:"string"`))
	payments = union(`"null"`, record("Card", "last4:"+optional), record("Bank", `iban:"string"`))
	tree     = record("And", "left:"+union(`"null"`, `"And"`, record("Or", `left:["null","And","Or"]`, `or:"int"`)), `and:"int"`)
)

// encode also requires that Compare agrees with what was encoded.
func encode(t *testing.T, schema, eventType, document string) (Encoded, error) {
	t.Helper()
	s, err := Parse(schema)
	require.NoError(t, err, schema)
	d, err := NewDocument([]byte(document), eventType)
	if err != nil {
		return Encoded{}, err
	}
	encoded, err := s.Append(nil, d)
	if err == nil {
		require.NoError(t, compare(t, schema, eventType, document, encoded.Data), "%s under %s", document, schema)
	}
	return encoded, err
}

func compare(t *testing.T, schema, eventType, document string, data []byte) error {
	s, err := Parse(schema)
	require.NoError(t, err)
	d, err := NewDocument([]byte(document), eventType)
	require.NoError(t, err)
	return s.Compare(data, d)
}

// fromAvroJSON has goavro encode a value whose unions name their branches.
func fromAvroJSON(t *testing.T, schema, text string) []byte {
	codec, err := goavro.NewCodec(schema)
	require.NoError(t, err)
	native, _, err := codec.NativeFromTextual([]byte(text))
	require.NoError(t, err, text)
	data, err := codec.BinaryFromNative(nil, native)
	require.NoError(t, err)
	return data
}

var branchCases = []struct{ schema, eventType, document, want string }{
	{orders, "", `{"id":"1","reason":"r"}`, `{"shop.OrderCancelled":{"id":"1","reason":"r"}}`},
	{orders, "OrderPaid", `{"id":"1"}`, `{"shop.OrderPaid":{"id":"1"}}`},
	{orders, "order.paid", `{"id":"1"}`, `{"shop.OrderPaid":{"id":"1"}}`},
	{orders, "com.example.ORDER_PAID", `{"id":"1"}`, `{"shop.OrderPaid":{"id":"1"}}`},
	{orders, "", `{"OrderPaid":{"id":"1"}}`, `{"shop.OrderPaid":{"id":"1"}}`},
	{array(orders), "OrderPaid", `[{"id":"1","reason":"r"},{"id":"2"}]`, `[{"shop.OrderCancelled":{"id":"1","reason":"r"}},{"shop.OrderPaid":{"id":"2"}}]`},
	{union(record("a.E", `n:"int"`), record("b.E", `n:"int"`)), "b.E", `{"n":1}`, `{"b.E":{"n":1}}`},
	{union(record("A", `n:"int"`), `{"aliases":["Paid"],`+record("B", `n:"int"`)[1:]), "Paid", `{"n":1}`, `{"B":{"n":1}}`},
	{mapOf(array(payments)), "", `{"k":[{"iban":"DE89"},null]}`, `{"k":[{"Bank":{"iban":"DE89"}},null]}`},
	{union(record("R", "a:"+optional), mapOf(`"string"`)), "", `{"b":"1"}`, `{"map":{"b":"1"}}`},
	{union(`"string"`, record("R", `string:"string"`)), "", `{"string":"a"}`, `{"R":{"string":"a"}}`},
	{union(`"null"`, mapOf(`["null","int"]`)), "", `{"null":null}`, `{"map":{"null":null}}`},
	{`["null","string"]`, "", `{"string":"a"}`, `{"string":"a"}`},
	{`["null","double","long"]`, "", `9007199254740993`, `{"long":9007199254740993}`},
	{`["double","long"]`, "", `1152921504606847000`, `{"long":1152921504606847000}`},
	{`["float","double"]`, "", `25000001.00000000000000001`, `{"double":25000001}`},
	{`["float","long"]`, "", `{"float":25000001}`, `{"float":25000000}`},
	{union(record("A", `n:"float"`), record("B", `n:"float"`), record("C", `n:"int"`)), "", `{"n":25000001}`, `{"C":{"n":25000001}}`},
	{union(record("A", `n:"float"`), record("B", `n:"int"`)), "A", `{"n":25000001}`, `{"A":{"n":25000000}}`},
	{union(record("A", `n:"float"`), mapOf(`"int"`)), "", `{"n":25000001}`, `{"map":{"n":25000001}}`},
	{`["int","long"]`, "", `2147483648`, `{"long":2147483648}`},
	{`["long","float","double"]`, "", `0.1`, `{"double":0.1}`},
	{union(`"bytes"`, state, `"string"`), "", `"A"`, `{"string":"A"}`},
	{`["null","long","string"]`, "", `{ "$encrypted": "AQ\/="}`, `{"string":"{\"$encrypted\":\"AQ/=\"}"}`},
}

func TestAUnionTakesTheBranchThatKeepsTheValue(t *testing.T) {
	for _, c := range branchCases {
		got, err := encode(t, c.schema, c.eventType, c.document)
		require.NoError(t, err, c.document)
		require.Equal(t, fromAvroJSON(t, c.schema, c.want), got.Data, c.document)
	}
}

func TestSpellingsOfValuesAndSchemas(t *testing.T) {
	for _, c := range []struct{ schema, document, want string }{
		{`"bytes"`, `[97,255,0]`, "0661ff00"},
		{`"bytes"`, `"é€"`, "0ac3a9e282ac"},
		{union(`"bytes"`, array(`"int"`)), `[1]`, "02020200"},
		{`{"type":"fixed","name":"F","size":2}`, `[255,97]`, "ff61"},
		{`"string"`, "\ufeff" + `"\ud83d\ude00\\ud83d"`, "14f09f98805c7564383364"},
		{`"long"`, `1.0e2`, "c801"},
		{`"float"`, `0.1`, "cdcccc3d"},
		{`"double"`, `0.10000000000000001`, "9a9999999999b93f"},
		{`"double"`, `1e300`, "9c7500883ce4377e"},
		{money, `"1e1"`, "0403e8"},
		{money, `-1.280`, "0280"},
		{`{"type":"fixed","name":"F","size":3,"logicalType":"decimal","precision":5,"scale":2}`, `-0.01`, "ffffff"},
		{logical("bytes", "big-decimal"), `1.50`, "06020f02"},
		{`{"type":"fixed","name":"F","size":16,"logicalType":"uuid"}`, `"00112233-4455-6677-8899-AABBCCDDEEFF"`, "00112233445566778899aabbccddeeff"},
		{logical("int", "date"), `"1969-12-31"`, "01"},
		{logical("long", "timestamp-micros"), `"1970-01-01T02:00:00.000001+02:00"`, "02"},
		{logical("long", "local-timestamp-millis"), `"1970-01-01T02:00:00"`, "80f4ee06"},
		{logical("string", "date"), `"a"`, "0261"},
		{mapOf(`"int"`), `{"b":1,"a":2}`, "0402620202610400"},
		{record("R", `a:"string","default":null`), `{"a":""}`, "00"},
		{record("R", `a:["string","null"],"default":null`, `b:["null","int"]`, `c:"float","default":"1.5"`), `{}`, "02000000c03f"},
		{record("R", "a:"+money+`,"default":"\u00ff"`, "b:"+logical("string", "uuid")+`,"default":""`), `{}`, "02ff00"},
		{record("R", `a:["null","int"],"logicalType":"date"`, `b:"array","items":"int"`), `{"a":"1970-01-02","b":[1]}`, "0202020200"},
	} {
		got, err := encode(t, c.schema, "", c.document)
		require.NoError(t, err, c.document)
		require.Equal(t, c.want, hex.EncodeToString(got.Data), c.document)
		require.Empty(t, got.Rounded, c.document)
	}
}

func TestRoundingIsReported(t *testing.T) {
	for _, c := range []struct{ schema, document, want string }{
		{`"float"`, `3.141592653589793`, "db0f4940"},
		{`"float"`, `25000001`, "20bcbe4b"},
		{`"float"`, `-123456789.5`, "a379ebcc"},
		{`"float"`, `1e-60`, "00000000"},
		{array(`["string","float"]`), `[25000001]`, "020220bcbe4b00"},
		{`["null","double"]`, `9007199254740993`, "020000000000004043"},
		{`["float","double"]`, `9007199254740993`, "020000000000004043"},
		{logical("long", "timestamp-millis"), `"1970-01-01T00:00:00.0019Z"`, "02"},
		{logical("int", "date"), `"1970-01-03T00:00:00+02:00"`, "04"},
	} {
		got, err := encode(t, record("R", "a:"+c.schema), "", `{"a":`+c.document+"}")
		require.NoError(t, err)
		require.Equal(t, c.want, hex.EncodeToString(got.Data))
		require.Contains(t, got.Rounded, `field "a"`)
	}
}

func TestTextThatMayStandForOtherBytesIsReported(t *testing.T) {
	for text, want := range map[string]string{`"\u00ff"`: `field "a"`, `"é€"`: "", `"ascii"`: ""} {
		got, err := encode(t, record("R", `a:"bytes"`), "", `{"a":`+text+"}")
		require.NoError(t, err)
		require.Equal(t, want, got.AsUTF8)
	}
}

func TestAValueThatWouldChangeIsRejected(t *testing.T) {
	for _, c := range []struct{ schema, eventType, document, want string }{
		{orders, "Other", `{"id":"secret"}`, "fits both shop.OrderCreated and shop.OrderPaid"},
		{orders, "OrderPaid", `{"id":"1","reason":"secret"}`, `not a valid shop.OrderPaid, which the event type names: field "reason"`},
		{orders, "OrderCancelled", `{"id":"secret"}`, `field "reason" is missing`},
		{record("Envelope", "payload:"+orders), "OrderPaid", `{"payload":{"id":"1","reason":"secret"}}`, "not a valid shop.OrderPaid"},
		{union(record("A", "x:"+orders), record("B", "x:"+mapOf(`"string"`))), "", `{"x":{"id":"secret"}}`, "fits both A and B"},
		{payments, "", `{"iban":"secret","last4":"secret"}`, "is not in the schema"},
		{payments, "", `{"iban":"secret","iban":"secret"}`, `field "iban"`},
		{mapOf(`"int"`), "", `{"secret":1,"secret":2}`, "has a key twice"},
		{mapOf(`"int"`), "", `{"secret":1.5}`, "valid int"},
		{`"float"`, "", `1e40`, "float can hold"},
		{`["null","double"]`, "", `-1e400`, "double can hold"},
		{union(record("A", `n:"float"`), record("B", `n:"float"`)), "", `{"n":25000001}`, "fits both A and B"},
		{`"long"`, "", `1e999999999999`, "valid long"},
		{`"bytes"`, "", `[1,256]`, "from 0 to 255"},
		{`{"type":"fixed","name":"F","size":2}`, "", `"ÿa"`, "fixed of 2 bytes"},
		{state, "", `"secret"`, "symbol of [A B]"},
		{money, "", `1000`, "decimal(5,2)"},
		{money, "", `"secret"`, "decimal(5,2)"},
		{logical("string", "uuid"), "", `"secret"`, "valid uuid"},
		{logical("int", "time-millis"), "", `86400000`, "time-millis"},
		{logical("long", "timestamp-nanos"), "", `"2300-01-01T00:00:00Z"`, "timestamp-nanos"},
		{`"string"`, "", "\"secret\xe9\"", "UTF-8"},
		{`"string"`, "", `"secret\ud83d"`, "surrogate"},
		{`"string"`, "", `"secret"}`, "not JSON"},
		{`"long"`, "", `{"$encrypted":"secret"}`, "is encrypted"},
		{record("R", `a:"string","default":null`), "", `{}`, "its default is not a valid string"},
	} {
		_, err := encode(t, c.schema, c.eventType, c.document)
		require.ErrorContains(t, err, c.want, c.document)
		require.NotContains(t, err.Error(), "secret")
	}
}

func TestWorkIsBounded(t *testing.T) {
	nested := func(leaf string) string {
		return strings.Repeat(`{"left":`, 120) + leaf + strings.Repeat(`,"or":1}`, 119) + `,"and":1}`
	}
	alike := record("And", "left:"+union(`"null"`, `"And"`, record("Or", `left:["null","And","Or"]`, `or:"int"`)), `and:"int"`, "or:"+optional)
	for _, schema := range []string{tree, alike} {
		_, err := encode(t, schema, "", nested("null"))
		require.NoError(t, err)
		_, err = encode(t, schema, "", nested("1"))
		require.ErrorAs(t, err, new(*Mismatch))
	}
	for schema, document := range map[string]string{
		array(record("R", `a:"string","default":"`+strings.Repeat("x", 1000)+`"`)): "[" + strings.Repeat("{},", 10_000) + "{}]",
		record("R", `a:"R","default":{}`):                                          "{}",
		array(payments):                                                            "[" + strings.Repeat("{},", 1_000_000) + "{}]",
	} {
		_, err := encode(t, schema, "", document)
		require.ErrorContains(t, err, "exceeds the limit")
	}
}

func TestCompareFindsWhatAnEncoderLost(t *testing.T) {
	for _, c := range []struct{ schema, eventType, document, published, want string }{
		{orders, "OrderCancelled", `{"id":"1","reason":"r"}`, `{"shop.OrderCreated":{"id":"1"}}`, "published as shop.OrderCreated instead of shop.OrderCancelled"},
		{orders, "OrderPaid", `{"id":"1"}`, `{"shop.OrderCreated":{"id":"1"}}`, "instead of shop.OrderPaid"},
		{payments, "", `{"iban":"DE89"}`, `{"Card":{"last4":null}}`, `field "iban" is missing from Card`},
		{payments, "", `{}`, `{"Card":{"last4":{"string":"1"}}}`, "was not written"},
		{`["double","long"]`, "", `9007199254740993`, `{"double":9007199254740992}`, "another value"},
		{union(record("A", `n:"float"`), record("B", `n:"int"`)), "", `{"n":25000001}`, `{"A":{"n":25000000}}`, "another value"},
		{`"float"`, "", `25000001`, `25000004`, "another value"},
		{`"bytes"`, "", `[255]`, `"\u00c3\u00bf"`, "another value"},
		{array(`"int"`), "", `[1]`, `[1,2]`, "number of elements"},
	} {
		require.ErrorContains(t, compare(t, c.schema, c.eventType, c.document, fromAvroJSON(t, c.schema, c.published)), c.want)
	}
	require.ErrorIs(t, compare(t, `"int"`, "", "1", []byte{2, 0}), errUndecodable)
}

// FuzzAppend requires that whatever is encoded decodes to its document.
func FuzzAppend(f *testing.F) {
	for _, c := range branchCases {
		f.Add(c.schema, c.eventType, c.document)
	}
	f.Add(record("R", "a:"+money, "b:"+logical("long", "timestamp-millis"), `c:"float","default":1`), "", `{"a":1.5,"b":"2020-01-02T03:04:05Z"}`)
	f.Fuzz(func(t *testing.T, schema, eventType, document string) {
		if _, err := Parse(schema); err == nil {
			encode(t, schema, eventType, document)
		}
	})
}

func BenchmarkAppend(b *testing.B) {
	s, err := Parse(record("R", `id:"string"`, `n:"long"`, `weight:"double"`, "note:"+optional, "lines:"+array(record("L", `sku:"string"`, "sum:"+money))))
	require.NoError(b, err)
	text := []byte(`{"id":"ORD-10001","n":12345,"weight":1.25,"note":"leave at the door","lines":[{"sku":"TEA","sum":12.5},{"sku":"CUP","sum":3}]}`)
	for b.Loop() {
		d, _ := NewDocument(text, "OrderCreated")
		_, err = s.Append(make([]byte, 0, len(text)), d)
	}
	require.NoError(b, err)
}
