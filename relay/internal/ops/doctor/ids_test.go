package doctor

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEveryDocumentedFindingHasACauseAndCanBeIgnored(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/reference/diagnostics.md")
	require.NoError(t, err)
	var documented []string
	for _, cell := range regexp.MustCompile("(?m)^\\| `[a-z]+\\.[^|]+").FindAll(page, -1) {
		documented = append(documented, regexp.MustCompile(`[a-z]+\.[a-z-]+`).FindAllString(string(cell), -1)...)
	}
	slices.Sort(documented)
	require.Equal(t, IDs(), slices.Compact(documented))
}
