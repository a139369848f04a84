package catalog_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/catalog"
)

// properties returns a schema with n properties. A %d in the subschema is the property's number.
func properties(n int, subschema string) string {
	members := make([]string, n)
	for i := range members {
		members[i] = fmt.Sprintf(`"p%d":%s`, i, strings.ReplaceAll(subschema, "%d", fmt.Sprint(i)))
	}
	return `{"properties":{` + strings.Join(members, ",") + `}}`
}

func TestLoad_RefusesSchemasThatAreTooCostly(t *testing.T) {
	t.Parallel()
	shared := files("defs/all.json", `{"default":[`+strings.Repeat("0,", 200_000)+`0]}`)
	for n := range 40 {
		shared[fmt.Sprintf("T%d.json", n)] = &fstest.MapFile{Data: []byte(`{"$ref":"defs/all.json"}`)}
	}
	for name, fsys := range map[string]fstest.MapFS{
		"long pattern": files("T.json", `{"pattern":"`+strings.Repeat("[a-z]{1,1000}", 1100)+`"}`),
		"case folding": files("T.json", `{"pattern":"(?i)`+strings.Repeat(`[B-\\x{1E942}]`, 1000)+`"}`),
		"wide classes": files("T.json", `{"pattern":"^`+strings.Repeat(`\\pL{1,400}`, 100)+`$"}`),
		"many classes": files("T.json", `{"pattern":"[`+strings.Repeat(`\\pL`, 11_000)+`]"}`),
		"references":   files("T.json", properties(6000, `{"$ref":"#/x/%d"}`)),
		"subschemas":   files("T.json", properties(30_000, "true")),
		"long names":   files("T.json", `{"properties":{"`+strings.Repeat("n", 50_000)+`":`+properties(200, "{}")+`}}`),
		"shared file":  shared,
	} {
		_, err := catalog.LoadFS(fsys)
		assert.ErrorContains(t, err, "too large to compile", name)
	}
}

func TestLoad_CompilesARepeatedPatternOnce(t *testing.T) {
	t.Parallel()
	c := load(t, properties(500, `{"pattern":"^`+strings.Repeat("[a-z]{1,1000}", 3)+`$"}`))
	require.NoError(t, c.Validate("Order", []byte(`{"p7":"abc"}`)))
	require.Error(t, c.Validate("Order", []byte(`{"p7":"ab"}`)))
}

func TestLoad_StopsAtACycleOfLinks(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for n := range 4 {
		if err := os.Symlink(".", filepath.Join(dir, fmt.Sprint(n))); err != nil {
			t.Skip("cannot create symbolic links")
		}
	}
	require.NoError(t, os.WriteFile(filepath.Join(dir, "Order.json"), []byte("{}"), 0o600))
	c, err := catalog.Load(dir)
	require.NoError(t, err)
	require.True(t, c.Has("Order"))
}
