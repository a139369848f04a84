package pgwal

import (
	"math"
	"testing"

	"github.com/jackc/pglogrepl"
	"github.com/stretchr/testify/require"
)

func TestPosition_SpellsTheLSNAsPostgreSQLDoes(t *testing.T) {
	for _, lsn := range []pglogrepl.LSN{0, 15, 16, 1 << 32, 0x1A_0000_0F0B, math.MaxUint64} {
		require.Equal(t, lsn.String()+" 7/1 42", position{origin{"7/1", "42"}, lsn, 0}.encode().Log)
	}
}
