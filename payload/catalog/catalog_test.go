package catalog_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/jsonpath"
	"github.com/postrider/postrider/payload/catalog"
)

const (
	orderSchema = `{"type":"object","required":["id"],"additionalProperties":false,"properties":{
		"id":{"type":"string","maxLength":20},"email":{"format":"email"},"currency":{"enum":["EUR","USD"]},
		"total":{"type":"integer","minimum":0,"maximum":9007199254740992},
		"size":{"enum":[1,2,3,4,5,6,7,8,9]},"tags":{"uniqueItems":true},"note":{"not":{"type":"string"}},
		"items":{"items":{"$ref":"#/$defs/item"}},"gift":{"anyOf":[{"type":"null"},{"$ref":"#/$defs/item"}]},
		"byUser":{"additionalProperties":{"type":"number"},"propertyNames":{"maxLength":6}}},
		"$defs":{"item":{"type":"object","properties":{"sku":{"pattern":"^[0-9]+$"}}}}}`
	order = `{"id":"order-123456","email":"ada@example.com","currency":"EUR","total":4200}`
)

// files takes pairs of a name and a text.
func files(pairs ...string) fstest.MapFS {
	fsys := fstest.MapFS{}
	for i := 0; i < len(pairs); i += 2 {
		fsys[pairs[i]] = &fstest.MapFile{Data: []byte(pairs[i+1])}
	}
	return fsys
}

func load(t testing.TB, schema string, more ...string) *catalog.Catalog {
	t.Helper()
	c, err := catalog.LoadFS(files(append(more, "Order.json", schema)...))
	require.NoError(t, err)
	return c
}

func TestValidate_NamesPathAndRuleButNoValue(t *testing.T) {
	t.Parallel()
	c := load(t, orderSchema)
	for member, want := range map[string]string{
		`"email":"secret"`:               "$.email format",
		`"curr\u0065ncy":"secret"`:       "$.currency enum",
		`"total":"secret"`:               "$.total type",
		`"total":-993`:                   "$.total minimum",
		`"total":9007199254740993`:       "$.total maximum",
		`"size":993`:                     "$.size enum",
		`"tags":[{"a":993},{"a":993.0}]`: "$.tags uniqueItems",
		`"note":"secret"`:                "$.note not",
		`"items":[{},{"sku":"secret"}]`:  "$.items[1].sku pattern",
		`"gift":{"sku":"secret"}`:        "$.gift.sku pattern",
		`"gift":"secret"`:                "$.gift anyOf",
		`"byUser":{"secret":true}`:       "$.byUser.* type",
		`"byUser":{"secrets":1}`:         "$.*.* propertyNames",
		`"coupon":"secret"`:              "$.coupon additionalProperties",
		`"secret@example.com":1`:         "$.* additionalProperties",
		`"total":"secret","total":1`:     "$ payload",
		`"total":secret`:                 "$ payload",
		"\"tags\":\"secret\xff\"":        "$ payload",
	} {
		var invalid *catalog.ValidationError
		require.ErrorAs(t, c.Validate("Order", []byte(`{"id":"1",`+member+`}`)), &invalid, member)
		assert.Equal(t, want, invalid.Path+" "+invalid.Rule)
		assert.NotRegexp(t, "secret|993", fmt.Sprintf("%v %#v", invalid, invalid))
	}
	assert.EqualError(t, c.Validate("Order", []byte(`{}`)), `invalid Order event: $.id fails rule "required"`)
	assert.Error(t, c.Validate("Order", []byte{}))
	assert.NoError(t, c.Validate("Order", []byte(`{"id":"1","size":9.0,"tags":[1,-1,"1",[1],null],"gift":null}`)))
	assert.NoError(t, c.Validate("Order", nil))
	assert.NoError(t, c.Validate("Other", []byte("not JSON")))
}

func TestValidate_ReadsUnicodeEscapesInPatterns(t *testing.T) {
	t.Parallel()
	c := load(t, `{"pattern":"^[\\u4e00-\\u9fa5]+\\\\u0041$"}`)
	assert.NoError(t, c.Validate("Order", []byte(`"订单\\u0041"`)))
	assert.Error(t, c.Validate("Order", []byte(`"order\\u0041"`)))
}

func TestValidate_RefusesCostlyPayloads(t *testing.T) {
	t.Parallel()
	const branching = `"$defs":{"n":{"type":"array","anyOf":[{"items":{"$ref":"#/$defs/n"}},{"items":{"$ref":"#/$defs/n"}}]}}`
	nest := func(n int) string { return strings.Repeat("[", n) + "1" + strings.Repeat("]", n) }
	for name, tc := range map[string]struct{ schema, payload, want, valid string }{
		"size":        {`{}`, `"` + strings.Repeat("x", jsonpath.MaxBytes) + `"`, `rule "payload"`, `1`},
		"depth":       {`{}`, nest(jsonpath.MaxDepth + 1), `rule "payload"`, nest(jsonpath.MaxDepth)},
		"values":      {`{}`, "[" + strings.Repeat("1,", 250_000) + "1]", "values", `[1]`},
		"exponent":    {`{"minimum":0}`, "1e99999999999999999999", "exponent", `1e308`},
		"pattern":     {`{"pattern":"a{1000}b"}`, `"` + strings.Repeat("a", 1<<20) + `"`, "steps", `1`},
		"key pattern": {`{"patternProperties":{"a{1000}b":{}}}`, `{"` + strings.Repeat("a", 1<<20) + `":1}`, "steps", `{"a":1}`},
		"exponential": {`{"$ref":"#/$defs/n",` + branching + `}`, nest(60), "steps", `[[]]`},
		"negated":     {`{"not":{"$ref":"#/$defs/n"},` + branching + `}`, nest(60), "steps", `[1]`},
	} {
		t.Run(name, func(t *testing.T) {
			c := load(t, tc.schema)
			var wg sync.WaitGroup
			wg.Go(func() { assert.NoError(t, c.Validate("Order", []byte(tc.valid))) })
			assert.ErrorContains(t, c.Validate("Order", []byte(tc.payload)), tc.want)
			wg.Wait()
			assert.NoError(t, c.Validate("Order", []byte(tc.valid)), "each call has its own budget")
		})
	}
}

func TestLoad_ResolvesReferencesInTheDirectory(t *testing.T) {
	t.Parallel()
	for _, schema := range []string{
		`{"$ref":"shared/money.json"}`,
		`{"$ref":"urn:shop:money"}`,
		`{"$id":"catalog://shop/v1/order","$ref":"./shared/money.json"}`,
		`{"$id":"Order","$ref":"shared/money.json"}`,
		"\ufeff" + `{"$schema":"http://json-schema.org/draft-07/schema#","$ref":"shared/money.json"}`,
	} {
		c := load(t, schema, "shared/money.json", `{"$id":"urn:shop:money","type":"integer"}`, "._Order.json", "junk", "README.md", "")
		assert.NoError(t, c.Validate("Order", []byte(`1`)), schema)
		assert.Error(t, c.Validate("Order", []byte(`1.5`)), schema)
		assert.False(t, c.Has("money"))
	}
}

func TestLoad_DerivesTypesFromFileNames(t *testing.T) {
	t.Parallel()
	for file, eventType := range map[string]string{"a.b.v1.json": "a.b.v1", "A.schema.JSON": "A", "a%2Fb.json": "a/b", "订单 #1%.json": "订单 #1%"} {
		assert.Error(t, load(t, `{}`, file, `{"$ref":"#/$defs/no","$defs":{"no":false}}`).Validate(eventType, []byte(`1`)), file)
	}
}

func TestLoad_ReportsEveryBrokenFile(t *testing.T) {
	t.Parallel()
	for schema, want := range map[string]string{
		"":                         "line 1: not valid JSON",
		"{\n\"type\":\"object\",}": "line 2: not valid JSON",
		"{\"a\":1,\n\"a\":2}":      "line 2: an object has a duplicate key",
		`{"type":"text"}`:          "invalid schema at '/type': value must be one of",
		`{"pattern":"(?=a)"}`:      "/pattern",
		`{"$ref":"#/nowhere"}`:     "not found",
		`{"allOf":[{"$ref":"#"}]}`: "cycle",
		`{"$dynamicRef":"#"}`:      "not supported",
	} {
		_, err := catalog.LoadFS(files("A.json", schema, "B.json", schema))
		assert.Regexp(t, "^A.json: .*"+want+".*\nB.json: ", fmt.Sprint(err))
	}
	_, err := catalog.LoadFS(files("schemas/A.json", `{}`))
	assert.ErrorContains(t, err, "no schemas")
}

func TestLoad_ReadsNothingOutsideTheDirectory(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("a reference was fetched") }))
	defer server.Close()
	parent := t.TempDir()
	require.NoError(t, os.CopyFS(parent, files("outside.json", `{}`, "in/Order.json", `{}`)))
	dir := filepath.Join(parent, "in")
	for _, keyword := range []string{"$ref", "$schema"} {
		for _, target := range []string{server.URL + "/a.json", "../outside.json", "%2e%2e/outside.json", "file://" + parent + "/outside.json"} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, "Order.json"), fmt.Appendf(nil, `{%q:%q}`, keyword, target), 0o600))
			_, err := catalog.Load(dir)
			assert.ErrorContains(t, err, "never fetched", target)
		}
	}
	require.NoError(t, os.Symlink("../outside.json", filepath.Join(dir, "Link.json")))
	_, err := catalog.Load(dir)
	assert.ErrorContains(t, err, "Link.json")
}

func TestLoad_ReadsAKubernetesVolume(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, files("..v1/Order.json", `{"$ref":"shared/a.json"}`, "..v1/shared/a.json", `{}`)))
	for link, target := range map[string]string{"..data": "..v1", "Order.json": "..data/Order.json", "shared": "..data/shared"} {
		require.NoError(t, os.Symlink(target, filepath.Join(dir, link)))
	}
	c, err := catalog.Load(dir)
	require.NoError(t, err)
	assert.True(t, c.Has("Order"))
}

func BenchmarkValidate(b *testing.B) {
	c, payload := load(b, orderSchema), []byte(order)
	b.ReportAllocs()
	for b.Loop() {
		if err := c.Validate("Order", payload); err != nil {
			b.Fatal(err)
		}
	}
}
