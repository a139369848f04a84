package librarytest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func manualPages(t *testing.T) map[string]string { return readFiles(t, "docs/*.md", "docs/*/*.md") }

func TestDocs_ManualLinksOnlyToWhatAReleaseArchiveHolds(t *testing.T) {
	t.Parallel()
	for page, text := range manualPages(t) {
		for _, link := range linksIn(text) {
			assert.Regexp(t, `^(docs|deploy|examples|README|CHANGELOG)\b`, path.Join(path.Dir(page), link), page)
		}
	}
}

func TestDocs_IndexListsEveryPage(t *testing.T) {
	t.Parallel()
	pages := manualPages(t)
	listed := append(linksIn(pages["docs/README.md"]), "README.md")
	for page := range pages {
		assert.Contains(t, listed, strings.TrimPrefix(page, "docs/"))
	}
}

func TestDocs_OnlyTheUpgradePageNamesReleases(t *testing.T) {
	t.Parallel()
	releases := regexp.MustCompile(`(?m)^## ([\d.]+)`).FindAllStringSubmatch(readFiles(t, "CHANGELOG.md")["CHANGELOG.md"], -1)
	require.NotEmpty(t, releases)
	for page, text := range readFiles(t, "README*.md", "docs/*.md", "docs/*/*.md") {
		for _, release := range releases {
			named := regexp.MustCompile(`[^\d.]` + regexp.QuoteMeta(release[1]) + `\b`).MatchString(codeBlock.ReplaceAllString(text, ""))
			assert.Equal(t, page == "docs/migrate/upgrading.md", named, "whether %s names %s", page, release[1])
		}
	}
}

func TestDocs_EveryPublicPackageIsListedAndHasAnExample(t *testing.T) {
	t.Parallel()
	page := manualPages(t)["docs/reference/packages.md"]
	root := os.DirFS(repository())
	for _, module := range []string{"outbox", "inbox", "schema", "payload", "relay"} {
		require.NoError(t, fs.WalkDir(root, module, func(dir string, entry fs.DirEntry, err error) error {
			if err != nil || !entry.IsDir() {
				return err
			}
			if name := entry.Name(); name == "internal" || name == "testdata" || name == "cmd" || name == "bench" {
				return fs.SkipDir
			}
			if sources, _ := fs.Glob(root, dir+"/*.go"); len(sources) > 0 {
				assert.Contains(t, page, "| `"+dir+"` |")
				file := dir + "/example_test.go"
				assert.Contains(t, readFiles(t, file)[file], "\nfunc Example")
			}
			return nil
		}))
	}
}
