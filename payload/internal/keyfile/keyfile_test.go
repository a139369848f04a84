package keyfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRefusedChangesLoseNoKey(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "keys.json")
	id, err := Create(file, Encryption)
	require.NoError(t, err)

	_, err = Create(file, Encryption)
	require.ErrorContains(t, err, "already exists")
	require.ErrorContains(t, Promote(file, id+1), "no enabled key")
	require.NoFileExists(t, file+".lock")
	require.NoError(t, os.WriteFile(file+".lock", nil, 0o600))
	_, err = Add(file)
	require.ErrorContains(t, err, "another command")

	keys, err := List(file)
	require.NoError(t, err)
	require.Equal(t, []Key{{ID: id, Primary: true, Enabled: true}}, keys)
}

func TestAdd_FollowsLinksAndKeepsTheMode(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "keys.json")
	mode := func() os.FileMode {
		info, err := os.Stat(file)
		require.NoError(t, err)
		return info.Mode()
	}
	first, err := Create(file, Encryption)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, mode())
	require.NoError(t, os.Chmod(file, 0o440))
	require.NoError(t, os.Symlink(file, file+".link"))

	second, err := Add(file + ".link")
	require.NoError(t, err)
	keys, err := List(file)
	require.NoError(t, err)
	require.Equal(t, []Key{{ID: first, Primary: true, Enabled: true}, {ID: second, Enabled: true}}, keys)
	require.EqualValues(t, 0o440, mode())
}

func TestAdd_RefusesHashKeys(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "hash.json")
	_, err := Create(file, Hash)
	require.NoError(t, err)
	_, err = Add(file)
	require.ErrorContains(t, err, "changes every hash")
}
