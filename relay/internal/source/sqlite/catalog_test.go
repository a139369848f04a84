package sqlite

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadCatalog_FindsRowIDsAndUniqueColumns(t *testing.T) {
	t.Parallel()
	type facts struct{ rowIDs, alias, autoincrement, unique bool }
	for definition, want := range map[string]facts{
		"(id integer PRIMARY KEY AUTOINCREMENT)":                       {rowIDs: true, alias: true, autoincrement: true, unique: true},
		"(id INTEGER PRIMARY KEY /* AUTOINCREMENT */)":                 {rowIDs: true, alias: true, unique: true},
		"(a DEFAULT '--', id INTEGER PRIMARY KEY AUTOINCREMENT)":       {rowIDs: true, alias: true, autoincrement: true, unique: true},
		"(id INT PRIMARY KEY -- ) WITHOUT ROWID\n)":                    {rowIDs: true, unique: true},
		"(id TEXT PRIMARY KEY)":                                        {rowIDs: true, unique: true},
		"(id INTEGER, n INTEGER, PRIMARY KEY (id, n))":                 {rowIDs: true},
		"(id INTEGER PRIMARY KEY) WITHOUT\n ROWID":                     {unique: true},
		"(id INTEGER); CREATE UNIQUE INDEX i ON box (id) WHERE id > 0": {rowIDs: true},
	} {
		db, err := sql.Open(laneDriver(), filepath.Join(t.TempDir(), "db"))
		require.NoError(t, err)
		t.Cleanup(func() { _ = db.Close() })
		_, err = db.ExecContext(t.Context(), "CREATE TABLE box "+definition)
		require.NoError(t, err)
		c, _, _, err := readCatalog(t.Context(), db, "box")
		require.NoError(t, err)
		id, _ := c.column("ID")
		require.Equal(t, want, facts{c.rowIDs, id.Generated, c.autoincrement, c.unique("ID")}, definition)
	}
}
