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

var omission = regexp.MustCompile("// \\.\\.\\.\n|\n\n")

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

// A block may leave out lines between its paragraphs, or by writing "// ..." in their place. The Python and Java blocks of
// the other pages have tests that run them as they stand.
func TestDocs_BlocksAreCopiesOfTestedCode(t *testing.T) {
	t.Parallel()
	const avro = "relay/internal/tests/services/testdata/"
	all, shared := readFiles(t, "README*.md", "docs/*.md", "docs/*/*.md"), readFiles(t, "README*.md", "docs/write/*.md", "docs/consume/*.md")
	delete(shared, "docs/write/other-languages.md")
	for language, c := range map[string]struct {
		pages   map[string]string
		sources []string
	}{
		"go": {all, []string{
			"examples/service/*.go", "examples/quickstart/*.go", "examples/orms/*.go", "relay/internal/tests/consumertest/reminder_test.go",
		}},
		"python": {shared, []string{"sdk/python/tests/test_manual.py", avro + "python/avro_reader.py"}},
		"java":   {shared, []string{"sdk/spring/src/test/java/manual/*.java", avro + "spring/avro/AvroDecoder.java"}},
	} {
		var tested string
		for _, code := range readFiles(t, c.sources...) {
			tested += squeeze(code) + "\n"
		}
		parts := 0
		for page, text := range c.pages {
			for _, block := range regexp.MustCompile("(?s)```"+language+"\n(.*?)```").FindAllStringSubmatch(text, -1) {
				for _, part := range omission.Split(block[1], -1) {
					parts++
					assert.True(t, strings.Contains(tested, squeeze(part)), "%s: add this to %s:\n%s", page, c.sources[0], part)
				}
			}
		}
		require.Positive(t, parts, language)
	}
}

func TestDocs_BothReadmesHaveTheSameCode(t *testing.T) {
	t.Parallel()
	pages := readFiles(t, "README*.md")
	require.Equal(t, codeBlock.FindAllString(pages["README.md"], -1), codeBlock.FindAllString(pages["README.zh-CN.md"], -1))
}
