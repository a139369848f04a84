package archive

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

func TestSaveBoundsEachReadInBytes(t *testing.T) {
	file, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer file.Close()
	_, err = file.ExecContext(t.Context(), "CREATE TABLE t AS SELECT zeroblob(value * 1000000) AS unmapped FROM json_each('[2, 2, 1, 5, 0]')")
	require.NoError(t, err)
	a := &sqlstore.Admin{Dialect: sqlstore.Dialect{Name: `"t"`, Table: "t", Row: "rowid", Quote: func(s string) string { return s }}}
	a.Engine = "sqlite"
	a.Query = func(ctx context.Context, query string, args ...any) ([]db.Row, error) {
		rows, err := db.Querier(file, context.WithCancel)(ctx, query, args...)
		size := 0
		for _, row := range rows {
			for _, cell := range row {
				size += len(cell.String)
			}
		}
		require.True(t, size <= chunkBytes || len(rows) == 1, "%d bytes in %d rows", size, len(rows))
		return rows, err
	}
	ids, err := Save(t.Context(), a, t.TempDir(), "TRUE", nil)
	require.NoError(t, err)
	require.Equal(t, []string{"1", "2", "3", "4", "5"}, ids)
}
