package catalog_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/payload/catalog"
)

func loadSchemas(t *testing.T, schema string) *catalog.Schemas {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.CopyFS(dir, files("Order.schema.json", schema)))
	schemas, err := catalog.LoadSchemas(dir)
	require.NoError(t, err)
	return schemas
}

func TestCompare_ChecksBothDirectionsByDefault(t *testing.T) {
	t.Parallel()
	before, after := loadSchemas(t, `{"type":"integer"}`), loadSchemas(t, `{"type":"number"}`)
	require.Equal(t, map[string]string{"Order": "Order.schema.json"}, after.Files())
	require.Equal(t, catalog.Compatible, catalog.Compare(before, after, catalog.Backward)[0].Result)
	both := catalog.Compare(before, after)[0]
	require.Equal(t, catalog.Breaking, both.Result)
	require.Equal(t, catalog.Forward, both.Findings[0].Direction)
}

func TestCompare_WithAnEmptyDirectory(t *testing.T) {
	t.Parallel()
	none, err := catalog.LoadSchemas(t.TempDir())
	require.ErrorIs(t, err, catalog.ErrEmpty)
	require.Empty(t, none.Files())
	require.Equal(t, []catalog.Comparison{{EventType: "Order", Result: catalog.Added, Findings: []catalog.Finding{}}},
		catalog.Compare(none, loadSchemas(t, "{}")))
}
