// Package golden compares rendered text with a file in testdata.
package golden

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "write the golden files")

// SQL compares named statements, given as pairs of a name and a text, with testdata/file.sql. Empty statements are left
// out. With -update it writes the file instead.
func SQL(t *testing.T, file string, pairs ...string) {
	t.Helper()
	var text strings.Builder
	for i := 0; i < len(pairs); i += 2 {
		if statement := strings.Join(strings.Fields(pairs[i+1]), " "); statement != "" {
			text.WriteString("-- " + pairs[i] + "\n" + clauses.Replace(statement) + ";\n\n")
		}
	}
	path := filepath.Join("testdata", file+".sql")
	if *update {
		require.NoError(t, os.MkdirAll("testdata", 0o750))
		require.NoError(t, os.WriteFile(path, []byte(text.String()), 0o600))
	}
	want, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), text.String(), "if the change is intended, run the test with -update")
}

// clauses breaks a statement into lines that a DBA can read and a diff can show.
var clauses = strings.NewReplacer(" FROM ", "\nFROM ", " WHERE ", "\nWHERE ", " SET ", "\nSET ", " ORDER BY ", "\nORDER BY ",
	" UNION ALL ", "\nUNION ALL\n", " RETURNING ", "\nRETURNING ", " WHEN ", "\n  WHEN ", " END, ", " END,\n  ")
