package pgtable

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCharsetsConvertAsTheServerDoes(t *testing.T) {
	const variable = "POSTRIDER_TEST_POSTGRES"
	if os.Getenv(variable) == "" {
		t.Skip(variable + " is not set")
	}
	conn, err := pgx.Connect(t.Context(), os.Getenv(variable))
	require.NoError(t, err)
	defer conn.Close(t.Context())
	for encoding := range charmaps {
		c := CharsetOf(encoding)
		for b := 1; b <= 0xff; b++ {
			stored, want := []byte{byte(b)}, []byte(nil)
			if conn.QueryRow(t.Context(), "SELECT convert($1, $2, 'UTF8')", stored, encoding).Scan(&want) != nil {
				want = stored
			}
			assert.Equal(t, want, c.Decode(stored), "%s %x", encoding, b)
			assert.Equal(t, string(stored), c.Encode(string(want)), "%s %x", encoding, b)
		}
	}
}
