package config

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

func TestStoreURL_FollowsCredentialFiles(t *testing.T) {
	t.Parallel()
	const first, second = "postgres://a:1@db/shop?sslmode=require", "postgres://b:2@other/shop"
	for name, c := range map[string]struct{ fromFile, variable, before, after, want string }{
		"password":       {"PASSWORD", "URL=mysql://a@db/shop", "1\n", "p@ss +%41\r\n", "mysql://a:p%40ss%20%2B%2541@db/shop"},
		"emptied file":   {"PASSWORD", "URL=mysql://a@db/shop", "1\n", "", "mysql://a:1@db/shop"},
		"URL":            {"URL", "USER=", first, second + "\n", "postgres://b:2@db/shop?sslmode=require"},
		"JDBC URL":       {"URL", "USER=", first, "jdbc:postgresql://db/shop?user=b&password=2", "postgres://b:2@db/shop?sslmode=require"},
		"fixed user":     {"URL", "USER=c", first, second, "postgres://c:2@db/shop?sslmode=require"},
		"fixed password": {"URL", "PASSWORD=3", first, second, "postgres://b:3@db/shop?sslmode=require"},
		"malformed URL":  {"URL", "USER=", first, "postg", first},
		"SQLite":         {"URL", "USER=", "sqlite:a.db", "sqlite:b.db", "sqlite:a.db"},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "a b&c@d")
			require.NoError(t, os.WriteFile(file, []byte(c.before), 0o600))
			l, err := Load(Options{Environ: []string{"POSTRIDER_DATABASE_" + c.fromFile + "_FILE=" + file, "POSTRIDER_DATABASE_" + c.variable}})
			require.NoError(t, err)
			url := l.StoreURL()
			require.NoError(t, os.WriteFile(file, []byte(c.after), 0o600))
			require.Equal(t, c.want, dburl.Refresh(url))
			require.NoError(t, os.Remove(file))
			require.Equal(t, c.want, dburl.Refresh(url), "a missing file must not bring back the first password")
		})
	}
}
