package console

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestManualListsExactlyTheAPIRoutes(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/reference/api.md")
	require.NoError(t, err)
	served := []string{"GET /api/v1/status"} // by package endpoints
	for _, rt := range slices.Concat(routes, listRoutes) {
		if strings.HasPrefix(rt.Pattern, "/api/") {
			served = append(served, rt.Method+" "+rt.Pattern)
		}
	}
	for action := range planners {
		require.Regexp(t, "[`/]"+action+"[`?]", string(manual))
	}
	documented := regexp.MustCompile("[A-Z]+ /api/[^`? \n]+").FindAllString(string(manual), -1)
	documented = slices.DeleteFunc(documented, func(route string) bool {
		return planners[strings.TrimPrefix(route, "GET /api/v1/actions/")] != nil
	})
	slices.Sort(documented)
	require.ElementsMatch(t, served, slices.Compact(documented))
}
