package progress

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestMetadata_DamageIsNotMistakenForNoRows(t *testing.T) {
	t.Parallel()
	for _, damaged := range []string{`{"sent":[{"n":1,"l":"***"}]}`, `{"sent":[{"n":1,"l":"AA"}]}`, `{"sent":`, `by hand`} {
		_, err := ParseMetadata(damaged).Rows()
		require.ErrorIs(t, err, ErrCorrupt, damaged)
	}
	for _, none := range []string{"", `{"relay":"a"}`} {
		rows, err := ParseMetadata(none).Rows()
		require.NoError(t, err)
		require.Empty(t, rows)
	}
}
