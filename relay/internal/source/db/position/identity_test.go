package position

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSameTable_IgnoresOnlyWhatAUserCouldNotRead(t *testing.T) {
	const mysql, postgres = "MySQL database shop, table outbox", ", database shop, table outbox"
	for pair, want := range map[[2]string]bool{
		{mysql, mysql + ", made 2026"}:                               true,
		{mysql + ", made 2025", mysql + ", made 2026"}:               false,
		{mysql, mysql + "2, made 2026"}:                              false,
		{"", mysql}:                                                  false,
		{"PostgreSQL 0" + postgres, "PostgreSQL 1" + postgres}:       true,
		{"PostgreSQL 2" + postgres, "PostgreSQL 1" + postgres}:       false,
		{"PostgreSQL 0" + postgres, "PostgreSQL 1" + postgres + "2"}: false,
	} {
		require.Equal(t, want, SameTable(pair[0], pair[1]), pair)
		require.Equal(t, want, SameTable(pair[1], pair[0]), pair)
	}
}
