package layers

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Each parse of the Kafka properties has its own credential cache, so code that connects must be given a cluster.Access.
func TestKafkaProperties_AreParsedOnlyByTheirOwners(t *testing.T) {
	var callers []string
	parses := regexp.MustCompile(`\bsettings\.Parse\(`)
	require.NoError(t, filepath.WalkDir("../../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if parses.Match(source) {
			callers = append(callers, strings.TrimPrefix(filepath.ToSlash(path), "../../../"))
		}
		return err
	}))
	require.ElementsMatch(t, []string{
		"internal/kafka/cluster/access.go",
		"cmd/postrider/kafka.go", // It prints the notices, and connects to nothing.
	}, callers)
}
