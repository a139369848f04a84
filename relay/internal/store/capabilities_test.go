package store

import (
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestManualHasTheCapabilityTable(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/events.md")
	require.NoError(t, err)
	const marker = "<!-- Generated from relay/internal/store/capabilities.go -->\n"
	before, rest, found := strings.Cut(string(page), marker)
	require.True(t, found)
	table, after, _ := strings.Cut(rest, "\n\n")
	if *update {
		require.NoError(t, os.WriteFile("../../../docs/reference/events.md", []byte(before+marker+capabilityTable()+"\n"+after), 0o600))
		return
	}
	require.Equal(t, capabilityTable(), table+"\n", "run: go test ./relay/internal/store -run Capability -update")
}

var update = flag.Bool("update", false, "rewrite the table in the manual")

func capabilityTable() string {
	table := "| Operation | Needs |\n|---|---|\n"
	for _, c := range capabilities {
		table += "| " + c.operation + " | " + c.needs + " |\n"
	}
	return table
}
