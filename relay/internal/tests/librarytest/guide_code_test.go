package librarytest

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var goBlock = regexp.MustCompile("(?s)```go\n(.*?)```")

func readFiles(t *testing.T, patterns ...string) map[string]string {
	root, files := os.DirFS(repository()), map[string]string{}
	for _, pattern := range patterns {
		names, _ := fs.Glob(root, pattern)
		require.NotEmpty(t, names, pattern)
		for _, name := range names {
			text, err := fs.ReadFile(root, name)
			require.NoError(t, err)
			files[name] = string(text)
		}
	}
	return files
}

func squeeze(code string) string { return strings.Join(strings.Fields(code), " ") }

// A block may leave out lines, such as the check of an error, by writing "// ..." in their place.
func TestDocs_GoBlocksAreCopiesOfCodeThatTestsCompile(t *testing.T) {
	t.Parallel()
	var compiled string
	for _, code := range readFiles(t, "examples/quickstart/*.go", "examples/service/*.go", "examples/orms/*.go", "relay/internal/tests/consumertest/reminder_test.go") {
		compiled += squeeze(code) + "\n"
	}
	blocks := 0
	for page, text := range readFiles(t, "README*.md", "docs/*.md", "docs/*/*.md") {
		for _, block := range goBlock.FindAllStringSubmatch(text, -1) {
			blocks++
			for _, part := range regexp.MustCompile("// \\.\\.\\.\n|\n\n").Split(block[1], -1) {
				assert.True(t, strings.Contains(compiled, squeeze(part)), "%s: add this to examples/service/snippets_test.go:\n%s", page, part)
			}
		}
	}
	require.Positive(t, blocks)
}

// The guides, the references and the page on SQL have tests that run their blocks as they stand.
func TestDocs_PythonAndJavaBlocksAreCopiesOfCodeThatTestsRun(t *testing.T) {
	t.Parallel()
	const avro = "relay/internal/tests/services/testdata/"
	pages := readFiles(t, "README*.md", "docs/write/*.md", "docs/consume/*.md")
	delete(pages, "docs/write/other-languages.md")
	for language, sources := range map[string][]string{
		"python": {"sdk/python/tests/test_manual.py", avro + "python/avro_reader.py"},
		"java":   {"sdk/spring/src/test/java/manual/*.java", avro + "spring/avro/AvroDecoder.java"},
	} {
		var run string
		for _, code := range readFiles(t, sources...) {
			run += squeeze(code) + "\n"
		}
		parts := 0
		for page, text := range pages {
			for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
				for part := range strings.SplitSeq(block[1], "\n\n") {
					parts++
					assert.True(t, strings.Contains(run, squeeze(part)), "%s: add this to %s:\n%s", page, sources[0], part)
				}
			}
		}
		require.Positive(t, parts)
	}
}

func TestDocs_BothReadmesHaveTheSameCode(t *testing.T) {
	t.Parallel()
	pages := readFiles(t, "README*.md")
	require.Equal(t, codeBlock.FindAllString(pages["README.md"], -1), codeBlock.FindAllString(pages["README.zh-CN.md"], -1))
}
