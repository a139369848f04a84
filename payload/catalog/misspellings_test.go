package catalog_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/catalog"
)

func TestMisspellings_NameOnlyNearMissesOfKeywords(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	require.NoError(t, os.Mkdir(filepath.Join(dir, "shared"), 0o700))
	for name, text := range map[string]string{
		"A.json": `{"requried":["a"],"additionalProperty":false,"properties":{"a b/c":{"allOf":[{"max_length":1}]},"m":{"$ref":"shared/m.json#/money"}}}`,
		"B.json": `{"$id":"https://example.com/B.json","items":{"tpye":"string","ref":"#"},"$defs":{"x":{}},"not":{"$ref":"shared/m.json#/money"}}`,
		"Fine.json": `{"$schema":"http://json-schema.org/draft-07/schema#","$id":"urn:fine","$comment":"","title":"","description":"","definitions":{},
			"example":1,"nullable":true,"x-type":1,"note":"","when":"","javaType":"","deprecated":true,"readOnly":true,"contentEncoding":"base64",
			"properties":{"requried":{"default":{"tpye":1},"const":{"tpye":1},"examples":[{"tpye":1}]},"item":true}}`,
		"shared/m.json": `{"money":{"Minimum":0}}`,
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	schemas, err := catalog.LoadSchemas(dir)
	require.NoError(t, err)
	const ignored = " is not a keyword, so it is ignored; did you mean "
	require.Equal(t, []string{
		`A.json#/properties/a b~1c/allOf/0: "max_length"` + ignored + `"maxLength"?`,
		`A.json: "additionalProperty"` + ignored + `"additionalProperties"?`,
		`A.json: "requried"` + ignored + `"required"?`,
		`B.json#/items: "ref"` + ignored + `"$ref"?`,
		`B.json#/items: "tpye"` + ignored + `"type"?`,
		`https://example.com/shared/m.json#/money: "Minimum"` + ignored + `"minimum"?`,
		`shared/m.json#/money: "Minimum"` + ignored + `"minimum"?`,
	}, schemas.Misspellings())
}
