package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClip(t *testing.T) {
	t.Parallel()
	require.Equal(t, "ab", clip("a\x00b", 10))
	require.Equal(t, "äö", clip("äöü", 2))
	require.Equal(t, "a\uFFFDb", clip("a\xffb", 10))
	require.Len(t, []rune(clip(strings.Repeat("€", 9000), maxLastError)), maxLastError)
}

func TestQuoting(t *testing.T) {
	t.Parallel()
	require.Equal(t, `"a""b"`, quote(`a"b`))
	require.Equal(t, "'it''s'", lit("it's"))
	require.Equal(t, ` E'a\\''b'`, lit(`a\'b`))
}
